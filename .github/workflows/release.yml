# Builds the files of a release, and tries them.
# For a tag, it attaches them to a draft, which a maintainer publishes.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: ${{ github.workflow }}-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          generate-run-shell: false
      - name: Check the version
        run: |
          version=$(node --print 'require("./package.json").version')
          if [ "$GITHUB_REF_TYPE" = tag ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but package.json has $version; correct one of them."
            exit 1
          fi
          echo "VERSION=$version" >> "$GITHUB_ENV"
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes buildah qemu-user-static
          micromamba create --yes --prefix "$RUNNER_TEMP/helm" --channel conda-forge kubernetes-helm=4.2.0
          echo "$RUNNER_TEMP/helm/bin" >> "$GITHUB_PATH"
          npm ci
      - name: Build binaries and packages
        run: npx deno task release
      - name: Build the image for amd64 and arm64
        run: tools/release/image dist/release "$VERSION"
      - name: Package the chart
        # helm gives its file the name that the npm package has.
        run: |
          helm package deploy/helm/keva --version "$VERSION" --app-version "$VERSION" --destination "$RUNNER_TEMP"
          mv "$RUNNER_TEMP/keva-$VERSION.tgz" "dist/release/keva-$VERSION-chart.tgz"
      - name: Complete the checksums
        working-directory: dist/release
        run: |
          sha256sum "keva-$VERSION-chart.tgz" "keva-$VERSION-image.tar" >> SHA256SUMS
          sha256sum --check SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release
          compression-level: 0
          overwrite: true

  smoke:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04-arm }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-pc-windows-msvc, runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          sparse-checkout: tools/release
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release
      - name: Run three nodes from the binary in the archive
        env:
          TARGET: ${{ matrix.target }}
        run: |
          if [ "$RUNNER_OS" = Windows ]; then
            7z x release/keva-*-"$TARGET".zip
            node tools/release/smoke.ts keva-*-"$TARGET"/keva.exe
          else
            tar -xzf release/keva-*-"$TARGET".tar.gz
            node tools/release/smoke.ts keva-*-"$TARGET"/keva
          fi

  # This job may write to the repository, so it runs no code of the project or its dependencies.
  draft:
    if: github.ref_type == 'tag'
    needs: [ci, smoke]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Attach the files to a draft
        run: |
          case $(gh release view "$TAG" --json isDraft --jq .isDraft) in
            true) gh release upload "$TAG" --clobber ./* ;;
            false) echo "$TAG is published, so its files stay; tag a new version."; exit 1 ;;
            *) gh release create "$TAG" --draft --verify-tag --title "Keva ${TAG#v}" --notes "" ./* ;;
          esac
