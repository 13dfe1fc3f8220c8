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
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        release: [bookworm, trixie] # Debian 12 and 13
        job: [commands, clusters, sanitizers, lint]
    container:
      image: debian:${{ matrix.release }}
      # The tests create network namespaces and mounts, and need an init process that reaps orphans.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates ccache git make zstd
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: /var/cache/ccache
          key: objects-${{ matrix.release }}-${{ matrix.job }}-${{ github.sha }}
          restore-keys: objects-${{ matrix.release }}-${{ matrix.job }}-
      - uses: actions/cache@v4
        if: matrix.job == 'lint'
        with:
          path: build/pytorch
          key: pytorch-${{ matrix.release }}-${{ hashFiles('tests/extended/pytorch/pinned.txt') }}
      - run: PATH=/usr/lib/ccache:$PATH bash .ci/run ${{ matrix.job }}
        env:
          CCACHE_DIR: /var/cache/ccache
          CCACHE_MAXSIZE: 300M

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: debian:bookworm
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/full
