# The transformer of tests/bench/defaults, which sets data.train.
hosts: local:4
transport: inproc
data: {format: text, test_share: 0.01, context: 32, stride: 344}
model: {preset: gpt, layers: 2, width: 48, heads: 3}
train:
  steps: 800
  batch: 32
  clip: 1
  threads: 1
  eval_ranks: no
  optimizer: {name: adamw, lr: 5e-3, beta2: 0.99, weight_decay: 0.1, decay: matrices}
  schedule: {name: cosine, warmup: 40, floor: 0.1}
checkpoint: {every: 0}
