# Three cloud regions. Round trips: Virginia to Frankfurt 90 ms, to Tokyo 143 ms, Frankfurt to Tokyo 223 ms.
nic: 500mbit
delay: 0.25ms
racks:
  virginia: h[1-2]
  frankfurt: [h3]
  tokyo: [h4]
overrides:
  virginia: {delay: 2.25ms}
  frankfurt: {delay: 42.25ms}
  tokyo: {delay: 68.75ms, uplink: 250mbit}
