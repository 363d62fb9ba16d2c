# Boots the default image, which Debian publishes. The other tests build their own images.
name: Images
on:
  schedule:
  - cron: "43 5 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  boot:
    strategy:
      fail-fast: false
      matrix:
        include:
        - {runner: ubuntu-24.04, guests: qemu, packages: qemu-system-x86 qemu-utils ovmf, flags: --architecture=amd64 --isolation=vm}
        - {runner: ubuntu-24.04, guests: container, packages: crun, flags: --architecture=amd64}
        - {runner: ubuntu-24.04-arm, guests: container, packages: crun, flags: --architecture=arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
    - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends ${{ matrix.packages }}
    # The runner's image can contain a crun of its own, which precedes Ubuntu's on the PATH.
    - run: sudo rm -f /usr/local/bin/crun
    - run: make build
    - name: Upgrade a guest, and run Docker in it
      run: |
        sudo bin/infra-apiserver dev --guests=${{ matrix.guests }} 2>&1 | tee dev.log &
        timeout 120 sh -c 'until grep -qs ^ready dev.log; do sleep 1; done'
        sudo bin/kubectl-infra --kubeconfig .infra/admin.kubeconfig run ${{ matrix.flags }} -- \
          'export DEBIAN_FRONTEND=noninteractive; systemctl is-system-running --wait && apt-get update && apt-get full-upgrade --yes &&
           apt-get install --yes --reinstall systemd $(dpkg --get-selections "grub*" | cut -f 1) &&
           apt-get install --yes docker.io docker-cli && docker run --init hello-world'
