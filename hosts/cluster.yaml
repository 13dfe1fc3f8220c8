# An example SSH cluster; see dstrain-hosts(5). A host's settings override its group's, which
# override the top-level defaults. Anything not set here comes from ~/.ssh/config, and then from the
# built-in defaults: your user name, port 22 and one slot.
user: train
slots: 2                        # workers per host
network: 10.1.0.0/16            # subnet for traffic between workers

hosts:
  big.example.com:              # uses the defaults
  spare:
    address: 192.0.2.17         # address to connect to; messages use the name
    port: 2222
    user: admin
    identity: ~/.ssh/id_cluster # private key file, or a list of files
    slots: 8
    data_addr: 10.1.0.17        # address for traffic between workers
    python: ~/torch/bin/python  # interpreter for training scripts
    gpus: [0, 2]                # GPU indices, as in nvidia-smi
    env:
      DSTRAIN_ISA: avx2         # use the same instruction set as older hosts

groups:
  rack1:
    hosts:
      node[01-08]:              # eight hosts, node01 to node08
        address: 10.1.1.[1-8]   # expands in step with the range in the name
  rack2:
    proxy_jump: train@gate.example.com:22
    connect_timeout: 20s
    hosts:
      far:
        # A pinned host key replaces known_hosts: "TYPE BASE64" or "SHA256:...".
        host_key: SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU
      new:
        host_key_check: accept-new   # strict (the default), accept-new or no
