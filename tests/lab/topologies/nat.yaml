# Four hosts 100 ms apart; h3 is behind NAT and can only dial out.
hosts: 4
nic: 100mbit
delay: 25ms
overrides:
  h3: {nat: outbound}
