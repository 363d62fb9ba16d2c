#!/usr/bin/env bash
# Generates Go types from the record lexicons. indigo's lexgen generates the structs, and cborgen
# generates their encoders.
#
#   hack/update-lexicons.sh            updates the repository
#   ROOT=DIR hack/update-lexicons.sh   updates a copy (see verify-lexicons.sh)
set -euo pipefail
cd "${ROOT:-$(dirname "${BASH_SOURCE[0]}")/..}"

export CGO_ENABLED=0
OUT=internal/atproto/socialweb
rm -f "$OUT"/socialweb*.go "$OUT"/market*.go "$OUT"/zz_generated.cbor.go

# lexgen prints progress to standard output and errors to standard error.
go tool lexgen --build-file hack/lexgen.json --external-lexicons lexicons/com lexicons/computer > /dev/null

# The structs do not compile without encoders, but cborgen requires the compiled structs.
# Temporary empty encoders break this cycle.
cat > "$OUT/zz_generated.cbor.go" <<'STUB'
package socialweb

import "io"

STUB
for record in Infra EphemeralInfra MarketOffering MarketRfp MarketBid MarketAward MarketReceipt MarketRequester MarketExecutor; do
  echo "func (*$record) MarshalCBOR(io.Writer) error { return nil }
func (*$record) UnmarshalCBOR(io.Reader) error { return nil }"
done >> "$OUT/zz_generated.cbor.go"
go run ./hack/cborgen
gofmt -w "$OUT"
