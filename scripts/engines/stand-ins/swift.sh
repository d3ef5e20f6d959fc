#!/bin/sh
# `swift build` for a program in /prebuilt. Like the real one, it needs the package's files and a product that exists.
set -eu
ls Package.swift Sources Tests >/dev/null
case "$*" in
  *--show-bin-path) echo "$PWD/.build/release" ;;
  *) for product; do :; done; install -D "/prebuilt/$product" ".build/release/$product" ;;
esac
