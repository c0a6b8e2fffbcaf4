# A tag publishes a release. CONTRIBUTING.md lists the variables and secrets that this needs.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

env:
  RELEASE_CHARTS: oci://${{ vars.REGISTRY }}/${{ vars.REGISTRY_NAMESPACE }}/charts
  RELEASE_IMAGE: ${{ vars.REGISTRY }}/${{ vars.REGISTRY_NAMESPACE }}/cairn
  RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}

jobs:
  check:
    uses: ./.github/workflows/check.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      DEBEMAIL: ${{ vars.MAINTAINER_EMAIL }}
      DEBFULLNAME: ${{ vars.MAINTAINER_NAME }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v5
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes gcc-aarch64-linux-gnu libc6-dev-arm64-cross python3-venv qemu-user
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu
          packaging/install-tools.sh target/tools
          echo "$PWD/target/tools/bin" >> "$GITHUB_PATH"
      # This refuses a wrong tag and missing variables before it compiles the programs.
      - run: cargo xtask release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            target/upload
            target/image
          if-no-files-found: error
          overwrite: true

  # Every step can be repeated, so running the job again after a failure completes the release.
  publish:
    needs: [check, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    env:
      GH_REPO: ${{ github.repository }}
      PRERELEASE: ${{ contains(github.ref_name, '-') }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: target
      - uses: azure/setup-helm@v5
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - id: version
        run: echo "number=${GITHUB_REF_NAME#v}" >> "$GITHUB_OUTPUT"

      # First, the steps that publish no version.
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.REGISTRY }}
          username: ${{ vars.REGISTRY_USER || github.actor }}
          password: ${{ secrets.REGISTRY_TOKEN || github.token }}
      - name: Check that PyPI trusts this workflow
        run: |
          mkdir dist
          cp target/upload/*.whl dist
          pipx run uv==0.14.1 publish --dry-run --trusted-publishing always dist/*
      - name: Attach the files to a draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if ! draft=$(gh release view "$GITHUB_REF_NAME" --json isDraft --jq .isDraft); then
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --prerelease="$PRERELEASE" \
              --notes "See the [changelog]($RELEASE_URL/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          elif [ "$draft" != true ]; then
            echo "::error::$GITHUB_REF_NAME is already published"
            exit 1
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber target/upload/*
      - name: Push the image without a tag
        id: image
        uses: docker/build-push-action@v7
        with:
          context: target/image
          file: docker/Dockerfile
          build-args: |
            BINARY=released
            VERSION=${{ steps.version.outputs.number }}
          labels: org.opencontainers.image.source=${{ env.RELEASE_URL }}
          platforms: linux/amd64,linux/arm64
          sbom: true
          outputs: type=image,name=${{ env.RELEASE_IMAGE }},push-by-digest=true,name-canonical=true,push=true
      # Most plans of GitHub have no attestations for private repositories.
      - uses: actions/attest@v4
        if: ${{ !github.event.repository.private }}
        with:
          subject-name: ${{ env.RELEASE_IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
          create-storage-record: false
      - uses: actions/attest@v4
        if: ${{ !github.event.repository.private }}
        with:
          subject-path: target/upload/*

      # Then what users see, but a maintainer can delete or replace.
      - name: Tag the image and push the chart
        env:
          DIGEST: ${{ steps.image.outputs.digest }}
          VERSION: ${{ steps.version.outputs.number }}
        run: |
          docker buildx imagetools create --tag "$RELEASE_IMAGE:$VERSION" "$RELEASE_IMAGE@$DIGEST"
          helm push "target/upload/cairn-$VERSION.tgz" "$RELEASE_CHARTS"
          if [ "$PRERELEASE" = false ]; then
            docker buildx imagetools create --tag "$RELEASE_IMAGE:latest" "$RELEASE_IMAGE@$DIGEST"
          fi

      # Last, what cannot be undone.
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          # The public log of attestations would reveal a private repository.
          attestations: ${{ !github.event.repository.private }}
          skip-existing: true
      - name: Publish the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false
