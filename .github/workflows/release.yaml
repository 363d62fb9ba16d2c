name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
    - name: Check the settings
      env:
        IMAGE: ${{ vars.IMAGE }}
      run: |
        : "${IMAGE:?set the variable IMAGE in the settings of the repository}"
    - uses: actions/checkout@v5
      with:
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
        cache: false
    - run: make release image VERSION="$GITHUB_REF_NAME" RELEASE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
    - name: Publish the image
      env:
        # Set this variable of the repository to the image's name, without a tag.
        IMAGE: ${{ vars.IMAGE }}
        REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
      run: |
        docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
        make push IMAGE="$IMAGE:$GITHUB_REF_NAME"
    - name: Publish the files
      run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes "dist/$GITHUB_REF_NAME"/*
