#!/usr/bin/env bash
# Fails if the programs call code that has a published vulnerability. This includes the standard
# library of the Go version in use.
#
#   hack/audit.sh VERSION
#
# The reports come from that version of the module golang.org/x/vulndb. Unless the version is
# "latest", a second run needs no network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

reports=golang.org/x/vulndb@$(go list -m -f '{{.Version}}' "golang.org/x/vulndb@$1")
go mod download "$reports"
go list -m -f 'The vulnerability reports are from {{.Time.Format "2006-01-02"}}.' "$reports"
bin/govulncheck -db "file://$(go env GOMODCACHE)/$reports/data/osv" ./cmd/... ./pkg/...
