name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 0" # weekly
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        release: [bookworm, trixie] # Debian 12 and 13
    container:
      image: debian:${{ matrix.release }}
      # The tests create network namespaces and mounts, and need an init process that reaps orphans.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Includes mypy and `make check-pinned`, with the current PyTorch.
      - run: bash .ci/run
        if: github.event_name == 'push' || github.event_name == 'pull_request' || matrix.release != 'bookworm'
      - run: bash .ci/full
        if: (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && matrix.release == 'bookworm'
