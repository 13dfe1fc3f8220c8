# Streaming DiLoCo with the Muon optimizer. A fifth of the model is averaged every four steps, in
# 4 bits and in the background, and merged three steps later. Intended for home broadband: if ranks
# still wait for the network, raise `delay`, up to `period`.
name: streaming
hosts: local:4
data: {format: text, train: /usr/share/common-licenses/GPL-3, test_share: 0.1, context: 64, stride: 16}
model: {preset: gpt, layers: 2, width: 64, heads: 4}
train:
  epochs: 10
  batch: 16
  clip: 1
  optimizer: {name: muon, lr: 1e-3, weight_decay: 0.1}
  schedule: {name: cosine, warmup: 50}
sync: {strategy: diloco, period: 20, fragments: 5, delay: 3, outer_lr: 1.4, outer_momentum: 0.4}
compress: {scheme: qsgd, collective: owners}
