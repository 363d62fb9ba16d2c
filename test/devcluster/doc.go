// Package devcluster uses `make run-cluster` and `make run-kcp` as a newcomer would. Its tests have the build tag e2e.
package devcluster
