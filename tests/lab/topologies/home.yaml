# Four homes on asymmetric broadband, 30 ms apart.
hosts: 4
nic: {up: 20mbit, down: 100mbit}
delay: 7.5ms
jitter: 0.5ms
loss: 0.01%
