name: Packages

on:
  push:
    tags: ["*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: debian:bookworm # the oldest supported glibc, so that the packages also run on later releases
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make python3-venv
      - uses: actions/checkout@v5
      - run: tests/deps compile
      - run: make -j "$(nproc)" hosts ARCH=aarch64
      - run: make -j "$(nproc)" wheel deb
      - name: Install the wheel and train
        run: |
          python3 -m venv /tmp/venv
          /tmp/venv/bin/pip install --no-index build/dstrain-*.whl
          cd /tmp && venv/bin/dstrain run synthetic-mlp
      - name: Check that the tag names this version
        if: github.ref_type == 'tag'
        run: ls build/dstrain-"${GITHUB_REF_NAME#v}"-*.whl
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: |
            build/dstrain-*.whl
            build/dstrain_*.deb
          if-no-files-found: error
