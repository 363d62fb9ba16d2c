# The Debian package. hack/release.sh runs nfpm in an unpacked Linux archive.
name: infra-apiserver
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: The infra-apiserver authors
license: Apache-2.0
description: |
  Request or offer virtual machines with a Kubernetes API
  Runs the API server and its controllers as one service, and contains the
  kubectl plugin. Run "infra-apiserver standalone setup --help" to start.
depends: [ca-certificates, openssh-client]
# QEMU_PACKAGES is empty on arm64, where only containers run.
recommends: [e2fsprogs, crun, "${QEMU_PACKAGES}"]
suggests: [bash-completion]
contents:
- {src: infra-apiserver, dst: /usr/bin/infra-apiserver}
- {src: infra-guest, dst: /usr/bin/infra-guest}
- {src: infra-guest-a*64, dst: /usr/bin/}
- {src: infra-vm, dst: /usr/bin/infra-vm}
- {src: infra-container, dst: /usr/bin/infra-container}
- {src: kubectl-infra, dst: /usr/bin/kubectl-infra}
- {src: kubectl_complete-infra, dst: /usr/bin/kubectl_complete-infra}
- {src: infra-apiserver.service, dst: /usr/lib/systemd/system/infra-apiserver.service}
- {src: ../package/user.service, dst: /usr/lib/systemd/user/infra-apiserver.service}
- {src: "infra-update@.service", dst: "/usr/lib/systemd/system/infra-update@.service"}
- {src: "infra-update@.timer", dst: "/usr/lib/systemd/system/infra-update@.timer"}
- {src: "infra-update-resume@.service", dst: "/usr/lib/systemd/system/infra-update-resume@.service"}
- {src: "infra-update@.service", dst: "/usr/lib/systemd/user/infra-update@.service"}
- {src: "infra-update@.timer", dst: "/usr/lib/systemd/user/infra-update@.timer"}
- {src: "infra-update-resume@.service", dst: "/usr/lib/systemd/user/infra-update-resume@.service"}
- {src: completions/infra-apiserver.bash, dst: /usr/share/bash-completion/completions/infra-apiserver}
- {src: completions/_infra-apiserver, dst: /usr/share/zsh/vendor-completions/_infra-apiserver}
- {src: completions/infra-apiserver.fish, dst: /usr/share/fish/vendor_completions.d/infra-apiserver.fish}
- {src: completions/kubectl-infra.bash, dst: /usr/share/bash-completion/completions/kubectl-infra}
- {src: completions/_kubectl-infra, dst: /usr/share/zsh/vendor-completions/_kubectl-infra}
- {src: completions/kubectl-infra.fish, dst: /usr/share/fish/vendor_completions.d/kubectl-infra.fish}
- {src: LICENSE, dst: /usr/share/doc/infra-apiserver/copyright}
- {src: LICENSE.dependencies, dst: /usr/share/doc/infra-apiserver/LICENSE.dependencies}
- {src: LICENSE.xterm, dst: /usr/share/doc/infra-apiserver/LICENSE.xterm}
scripts:
  postinstall: ../package/postinst.sh
  preremove: ../package/prerm.sh
  postremove: ../package/postrm.sh
