// Command cborgen writes the DAG-CBOR encoders of the generated record types.
// hack/update-lexicons.sh runs it after lexgen, from the root of the module.
package main

import (
	"log"

	cbg "github.com/whyrusleeping/cbor-gen"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
)

// maxRecord is the maximum size in bytes of a string or a byte string in a record. No PDS accepts a
// larger record.
const maxRecord = 1_000_000

func main() {
	gen := cbg.Gen{MaxStringLength: maxRecord, MaxByteLength: maxRecord}
	err := gen.WriteMapEncodersToFile("internal/atproto/socialweb/zz_generated.cbor.go", "socialweb",
		socialweb.EphemeralInfra{}, socialweb.EphemeralInfra_Status{},
		socialweb.Infra{}, socialweb.Infra_Contract{}, socialweb.Infra_ContractStatus{}, socialweb.Infra_Status{},
		socialweb.Infra_Resources{}, socialweb.Infra_Port{}, socialweb.Infra_Data{},
		socialweb.MarketOffering{}, socialweb.MarketOffering_Image{}, socialweb.MarketRequester{},
		socialweb.MarketRfp{}, socialweb.MarketRfp_Size{}, socialweb.MarketRfp_Port{}, socialweb.MarketBid{}, socialweb.MarketBid_Price{},
		socialweb.MarketAward{}, socialweb.MarketAward_Release{}, socialweb.MarketReceipt{}, socialweb.MarketReceipt_Endpoint{},
		socialweb.MarketAward_Subject{}, socialweb.MarketExecutor{}, socialweb.MarketAward_Power{}, socialweb.MarketReceipt_Stop{},
		socialweb.MarketReceipt_Disk{}, socialweb.MarketReceipt_Absence{},
	)
	if err != nil {
		log.Fatalf("cborgen: %v", err)
	}
}
