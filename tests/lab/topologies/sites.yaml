# Hosts at different sites, all with the same private address: two cloud hosts, two behind home routers,
# and two with a public address of their own.
hosts: 6
overrides:
  h1: {nat: forward}
  h2: {nat: forward}
  h3: {nat: outbound}
  h4: {nat: outbound}
