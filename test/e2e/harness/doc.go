// Package harness runs a real control plane for tests. It starts these processes:
//
//   - etcd, kube-apiserver and kube-controller-manager, which are built into bin/ from
//     test/controlplane;
//   - the reference PDS, behind a proxy that injects faults;
//   - replicas of bin/infra-apiserver, behind a Service and an APIService;
//   - optionally, bin/infra-controller.
//
// The processes listen on loopback. They stop when the test binary exits for any reason.
//
// # Writing a test
//
// Each test package has one control plane, which TestMain starts:
//
//	//go:build e2e
//
//	package e2e
//
//	var plane *harness.Plane
//
//	func TestMain(m *testing.M) { harness.Main(m, &plane, harness.Options{}) }
//
//	func TestPatch(t *testing.T) {
//		t.Parallel()
//		name := plane.Infra(t) // uniquely named, and deleted when the test ends
//		k := plane.Kubectl(t)  // the real kubectl, as an admin
//		k.Run(t, "patch", "infra", name, "--type=merge", "-p", `{"spec":{"description":"new"}}`)
//	}
//
// Because tests share the control plane, each test must:
//
//   - call t.Parallel, unless it stops or counts shared resources and must run alone;
//   - use unique names (Name) and inspect only its own objects;
//   - wait with watches or Eventually, and never sleep.
//
// Put a test in its own package under test/e2e if it needs different kube-apiserver flags or cannot
// restore what it breaks. Keep such packages few: a control plane takes about 10 s to start and uses
// half a gigabyte of memory.
//
// # Helpers
//
//   - Identities: Config and Kubectl (admin), ConfigFor and KubectlAs (any user and groups, by client
//     certificate), and Anonymous. Clients are the typed clients for any config.
//   - Routing: through the aggregator, or directly to a Replica (Replica.Direct).
//   - The PDS: PDS (URL, accounts), Proxy (faults) and NewRepo (an account's AtprotoRepo). Repo and
//     Account (plain XRPC) are clients that bypass the server and the proxy.
//   - A second PDS: Options.Peers, PeerPDS, PeerLane (a connection that tests can cut) and AtPeer.
//   - Contracts: Options.Controllers and Fulfiller. NewController adds an installation.
//   - Waiting: Eventually polls, and Await watches one object.
//   - Faults: Replica.Stop, Kill and Start; Controller.Kill and Start; Balancer; Lane;
//     Plane.APIServer and the other processes.
//   - Logs: Log returns a process's log and Mark its current position. service.log records when and
//     why a replica was not ready.
package harness
