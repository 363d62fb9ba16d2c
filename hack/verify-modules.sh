#!/usr/bin/env bash
# Fails if a module that the gate builds and the main module require different versions of a dependency.
# A different version of one library that Kubernetes imports makes Go compile all of Kubernetes a second time.
#
# The other modules are exempt. hack/tools and hack/nfpm do not import Kubernetes, and Prometheus, containerd
# and KubeVirt each require their own versions of Kubernetes and of its dependencies.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# versions prints each requirement of a go.mod file with its version, after replacements.
versions() {
  awk '{ sub(/\/\/.*/, ""); sub(/^(require|replace) /, "") }
    /=>/ { replaced[$1] = $NF; next }
    $2 ~ /^v[0-9]/ { required[$1] = $2 }
    END { for (m in required) print m, (m in replaced ? replaced[m] : required[m]) }' "$1" | sort
}

export LC_ALL=C
status=0
for file in test/controlplane/go.mod hack/deploy/go.mod examples/provider/go.mod; do
  while read -r dependency want got; do
    if [ "$want" != "$got" ]; then
      echo "$file uses $dependency $got, but go.mod uses $want: require the same version in both, or add a replace directive to $file" >&2
      status=1
    fi
  done < <(join <(versions go.mod) <(versions "$file"))
done
exit "$status"
