#!/usr/bin/env bash
# Builds the release files in a directory. `make release` calls it with these environment variables:
#
#   VERSION      a semantic version that starts with v
#   PLATFORMS    GOOS/GOARCH pairs, separated by spaces
#   RELEASE_URL  where the files will be published, for the krew manifest
#   LDFLAGS      the linker flags
#   PROGRAMS     if set, a directory with the programs to package instead of building them
#
# The same commit and Go version give the same bytes. Requires GNU tar.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
root=$PWD out=$(realpath -m "$1")
fail() {
  echo "$1" >&2
  exit 1
}
[[ $VERSION =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || fail "VERSION $VERSION: use a semantic version, such as v1.2.3"
for platform in $PLATFORMS; do
  [[ $platform =~ ^(linux|darwin|windows)/(amd64|arm64)$ ]] || fail "PLATFORMS $platform: use linux, darwin or windows with amd64 or arm64, such as linux/amd64"
done
licenses=(LICENSE internal/console/web/static/terminal/xterm/LICENSE.xterm)
[ -e "${licenses[1]}" ] || fail "a release contains xterm.js, which is missing: run make xterm"
export CGO_ENABLED=0 LC_ALL=C VERSION SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/out"
cp -r artifacts/package "$work/package"
mkdir "$work/completions"
GOOS='' GOARCH='' go run ./hack/completions "$work/completions" infra-apiserver kubectl-infra

# archive packs a directory of $work.
archive() { # DIRECTORY FILE
  tar -C "$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --format=gnu -cf - "$1" |
    gzip -n >"$work/out/$2"
}

cat >"$work/out/infra.yaml" <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: infra
spec:
  version: $VERSION
  shortDescription: Request virtual machines and connect to them
  description: Manages the deployments of infra-apiserver, and logs in to their guests with OpenSSH.
  platforms:
END

for platform in $PLATFORMS; do
  os=${platform%/*} arch=${platform#*/} suffix=
  [ "$os" != windows ] || suffix=.exe
  plugin=kubectl-infra_${VERSION}_${os}_$arch server=infra-apiserver_${VERSION}_${os}_$arch
  programs=(kubectl-infra)
  [ "$os" != linux ] || programs+=(infra-apiserver infra-controller infra-guest infra-vm infra-container)
  mkdir "$work/$plugin" "$work/$server"
  if [ -n "${PROGRAMS:-}" ]; then
    install -t "$work/$server" "${programs[@]/#/$PROGRAMS/}"
  else
    GOFLAGS='' GOOS=$os GOARCH=$arch go build -trimpath -buildvcs=false -ldflags "$LDFLAGS" -o "$work/$server/" "${programs[@]/#/./cmd/}"
  fi
  GOOS=$os GOARCH=$arch hack/licenses.sh ./cmd/kubectl-infra >"$work/$plugin/LICENSE.dependencies"
  install -m 644 "${licenses[@]}" artifacts/k9s/k9s-plugin.yaml "$work/$plugin"
  install "$work/$server/kubectl-infra$suffix" "$work/$plugin"
  archive "$plugin" "$plugin.tar.gz"
  cat >>"$work/out/infra.yaml" <<END
  - selector: {matchLabels: {os: $os, arch: $arch}}
    uri: $RELEASE_URL/$plugin.tar.gz
    sha256: "$(sha256sum <"$work/out/$plugin.tar.gz" | cut -d' ' -f1)"
    files: [{from: "*/*", to: .}]
    bin: kubectl-infra$suffix
END
  [ "$os" = linux ] || continue
  GOOS=$os GOARCH=$arch hack/licenses.sh "${programs[@]/#/./cmd/}" >"$work/$server/LICENSE.dependencies"
  # The controller installs its agent in guests, which may have the other architecture.
  other=arm64
  [ "$arch" = amd64 ] || other=amd64
  GOFLAGS='' GOOS=linux GOARCH=$other go build -trimpath -buildvcs=false -ldflags "-s -w" -o "$work/$server/infra-guest-$other" ./cmd/infra-guest
  install -m 644 -t "$work/$server" "${licenses[@]}" artifacts/package/infra-{apiserver.service,update@.service,update@.timer,update-resume@.service}
  install -t "$work/$server" artifacts/package/kubectl_complete-infra
  cp -r "$work/completions" "$work/$server"
  archive "$server" "$server.tar.gz"
  qemu=
  [ "$arch" != amd64 ] || qemu="qemu-system-x86, qemu-utils"
  (cd "$work/$server" && ARCH=$arch QEMU_PACKAGES=$qemu "$root/bin/nfpm" package --config ../package/nfpm.yaml --target "../out/infra-apiserver_${VERSION#v}_$arch.deb" >/dev/null)
done

cp -r artifacts/deploy/helm/infra-apiserver "$work"
sed -i -E "s/^(version|appVersion): .*/\1: ${VERSION#v}/" "$work/infra-apiserver/Chart.yaml"
archive infra-apiserver "infra-apiserver-${VERSION#v}.tgz"

(cd "$work/out" && sha256sum -- * >../SHA256SUMS)
mkdir -p "$out"
mv "$work"/out/* "$work/SHA256SUMS" "$out"
echo "The release $VERSION is in $out"
