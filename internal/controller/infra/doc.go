// Package infra reconciles Infras and EphemeralInfras. It creates their ComputeContracts, reports
// their progress, ends ephemeral deployments, and blocks a deletion until the guests are released. It
// uses only the API server and never contacts a PDS.
//
// Package lifecycle makes the decisions. deployment.go and contract.go apply them through the
// interfaces in api.go, which deploymentclient.go, contractclient.go and informers.go implement.
//
// Any number of controllers can run with stale caches, because each step is guarded by a
// resourceVersion or a UID. Leader election only avoids duplicate work.
package infra
