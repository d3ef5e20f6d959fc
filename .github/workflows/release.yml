# A tag such as v0.4.0 builds every file, runs tasks with each, and creates the GitHub release.
# A manual run does the same but publishes nothing. docs/development.md explains how to enable PyPI and a registry.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

env:
  CHARD_RELEASE: dist

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: scripts/release check "$TAG"
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
      # Package.resolved is not in git. The tests and every build use this one.
      - run: scripts/release resolve
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: swift-packages
          path: Package.resolved
          if-no-files-found: error

  test:
    needs: check
    uses: ./.github/workflows/ci.yml
    with:
      resolved: swift-packages

  build:
    name: build (Debian ${{ matrix.debian }}, ${{ matrix.arch }})
    needs: check
    strategy:
      fail-fast: false
      matrix:
        arch: [amd64, arm64]
        debian: [12, 13]
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 180
    container:
      image: swift:6.3-bookworm
      # Debian 13's package is built in a chroot.
      options: --privileged --init
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          conda: "false"
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: swift-packages
          path: .run/pins
      - run: cp .run/pins/Package.resolved .
      - run: scripts/release deb ${{ matrix.debian }}
      - if: matrix.debian == 12
        run: scripts/release wheel
      - run: scripts/release pinned .run/pins/Package.resolved
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: release-deb${{ matrix.debian }}-${{ matrix.arch }}
          path: dist/
          if-no-files-found: error
          compression-level: 0

  portable:
    name: portable wheel and chart
    needs: check
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: scripts/release portable
      - run: scripts/release try dist/*-any.whl python:3.13-slim
      - run: scripts/release chart
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: release-portable
          path: dist/
          if-no-files-found: error
          compression-level: 0

  # Checks the files that the job `pypi` uploads, also in a manual run and before anything is published.
  wheels:
    needs: [build, portable]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-{portable,deb12-*}
          merge-multiple: true
          path: dist
      - run: scripts/release twine

  install:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        arch: [amd64, arm64]
    runs-on: ${{ matrix.arch == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-deb*-${{ matrix.arch }}
          merge-multiple: true
          path: dist
      - run: scripts/release try dist/*.whl python:3.13-slim
      - run: scripts/release try dist/*.whl registry.access.redhat.com/ubi9/ubi
      - run: scripts/release try dist/*.whl amazonlinux:2023
      - run: scripts/release try dist/*deb12*.deb debian:bookworm-slim
      - run: scripts/release try dist/*deb13*.deb debian:trixie-slim
      - run: scripts/release image
      - run: scripts/release try dist/chard-image-*
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: release-image-${{ matrix.arch }}
          path: dist/chard-image-*
          if-no-files-found: error
          compression-level: 0

  install-chart:
    needs: [install, portable]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      KUBECONFIG: ${{ github.workspace }}/kubeconfig
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-{portable,image-amd64}
          merge-multiple: true
          path: dist
      - run: kind create cluster --wait 5m
      - run: gunzip dist/chard-image-*
      - run: kind load image-archive dist/chard-image-*
      - run: scripts/release try dist/*.tgz

  github:
    if: github.event_name == 'push'
    needs: [test, wheels, install-chart]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-*
          merge-multiple: true
          path: dist
      - run: scripts/release github "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true'
    needs: github
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      id-token: write # trusted publishing
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-{portable,deb12-*}
          merge-multiple: true
          path: dist
      - run: mkdir wheels && mv dist/*.whl wheels
      # When you update this action, copy its version of twine to scripts/requirements-wheel.txt.
      - uses: pypa/gh-action-pypi-publish@dc37677b2e1c63e2034f94d8a5b11f265b73ba33 # v1.14.2
        with:
          packages-dir: wheels

  registry:
    if: vars.IMAGE_REPOSITORY != ''
    needs: github
    runs-on: ubuntu-24.04
    environment: registry
    env:
      REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-{portable,image-*}
          merge-multiple: true
          path: dist
      # Helm uses Docker's login.
      - run: docker login "${REPOSITORY%%/*}" --username "$NAME" --password-stdin <<<"$PASSWORD"
        env:
          NAME: ${{ secrets.REGISTRY_USERNAME }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      - run: scripts/release push "$REPOSITORY"
