// Package infra reconciles Infras and EphemeralInfras. It creates their ComputeContracts, reports
// their progress, ends ephemeral deployments, and blocks a deletion until the guests are released.
// It uses only the API server and never contacts a PDS.
//
// Package lifecycle makes the decisions. The files deployment.go and contract.go apply these
// decisions through the interfaces in api.go. The interfaces are implemented in
// deploymentclient.go, contractclient.go and informers.go.
//
// Any number of controllers can run with stale caches, because each step is guarded by a
// resourceVersion or a UID. Leader election only avoids duplicate work.
package infra
