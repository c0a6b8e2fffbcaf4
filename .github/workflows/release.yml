# A tag publishes a release. CONTRIBUTING.md lists the variables and secrets that this needs.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/check.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - uses: azure/setup-helm@v4
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes dpkg-dev gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
          pip install -r packaging/release-tools.txt
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu
      - run: cargo xtask release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            target/upload
            target/image
          if-no-files-found: error

  image:
    needs: [check, build]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      attestations: write
      contents: read
      id-token: write
      packages: write
    env:
      REPOSITORY: ${{ vars.REGISTRY }}/${{ vars.REGISTRY_NAMESPACE }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: target
      - uses: azure/setup-helm@v4
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ${{ vars.REGISTRY }}
          username: ${{ vars.REGISTRY_USER || github.actor }}
          password: ${{ secrets.REGISTRY_TOKEN || github.token }}
      - id: version
        run: echo "number=${GITHUB_REF_NAME#v}" >> "$GITHUB_OUTPUT"
      - id: image
        uses: docker/build-push-action@v6
        with:
          context: target/image
          file: docker/Dockerfile
          build-args: |
            BINARY=released
            VERSION=${{ steps.version.outputs.number }}
          platforms: linux/amd64,linux/arm64
          tags: ${{ env.REPOSITORY }}/cairn:${{ steps.version.outputs.number }}
          push: true
      - uses: actions/attest-build-provenance@v2
        with:
          subject-name: ${{ env.REPOSITORY }}/cairn
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - run: helm push target/upload/*.tgz "oci://$REPOSITORY/charts"

  wheels:
    needs: [check, build]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: target
      - run: mkdir dist && cp target/upload/*.whl dist
      - uses: pypa/gh-action-pypi-publish@release/v1

  # The release page appears last, so that everything it stands for exists.
  files:
    needs: [image, wheels]
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: target
      - uses: actions/attest-build-provenance@v2
        with:
          subject-path: target/upload/*
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." target/upload/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
