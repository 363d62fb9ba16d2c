// Package health tests how Helm, Flux and Argo CD judge the health of every kind. The tests run no
// server. Instead, they pass the objects through the registry's strategies and the controllers'
// decision functions.
package health
