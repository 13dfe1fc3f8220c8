# Four workers on this machine, without SSH. Equivalent to `--hosts local:4`.
hosts:
  here:
    local: yes
    slots: 4
