// Package servingcert stores and renews the serving certificate of all replicas, and the CA that signed it,
// in one Secret.
//
// Any replica may perform a renewal that is due. Updates are guarded by the Secret's resourceVersion, and a
// replica that gets a conflict uses the winner's result. Three rules always hold, even if a replica is
// slow, partitioned or stopped midway:
//
//   - A leaf certificate is served only after its CA is in the APIService's caBundle, unless no other leaf
//     is usable.
//   - A new CA is trusted for some time before it signs the replacement for a valid leaf, so that every
//     kube-apiserver has loaded it.
//   - A CA stays trusted until it expires, and its leaves expire no later, so a leaf that is still served
//     never loses trust.
package servingcert
