name: held
version: 2
hosts: "local:1"
seed: 42
metrics: jsonl
data:
  format: synthetic
  samples: 200
  test_samples: 50
  test_share: 0
  features: 4
  shape: []
  classes: 2
  noise: 2
  task: classify
  augment:
    crop: 0
    flip: no
  drop_last: no
  prefetch: auto
  shard: iid
model:
  preset: softmax
  init: default
  init_from: ""
train:
  epochs: 10
  steps: 20
  seconds: 0s
  batch: 16
  share: equal
  threads: 0
  eval_every: 0
  patience: 0
  eval_ranks: end
  micro_batch: 0
  class_weights: none
  recompute: no
  clip: 0
  libraries: ""
  precision: tf32
  device: cpu
  optimizer:
    name: sgd
    lr: 0.01
    momentum: 0.9
    dampening: 0
    nesterov: no
    weight_decay: 0
    decay: all
  schedule:
    name: constant
    warmup: 0
sync:
  strategy: bsp
  allreduce: auto
  order: given
  bucket: 1MiB
plan:
  links: auto
  consensus_period: 8
  probe_seconds: 20s
compress:
  scheme: none
  feedback: auto
  momentum: 0.9
  collective: auto
transport:
  name: tcp
  encrypt: yes
  shared_memory: yes
  relay: auto
  streams: 1
  look: 0.1ms
  timeout: 60s
  emulate: ""
  emulate_rtt: ""
  port: 0
checkpoint:
  every: 1000
  keep: 1
  best: none
fault:
  rank: []
  kind: none
  size: 10
  compute: 3ms
  straggle:
    probability: 0
    factor: 10
    ranks: []
    permanent: []
