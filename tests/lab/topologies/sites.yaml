# Hosts at different sites, all with the same private address: two cloud hosts, two behind home routers,
# two with a public address of their own, and two rented containers.
hosts: 8
overrides:
  h1: {nat: forward}
  h2: {nat: forward}
  h3: {nat: outbound}
  h4: {nat: outbound}
  h7: {nat: mapped, slots: 2}
  h8: {nat: mapped, slots: 2}
