// Package registry contains the code shared by the registries of all kinds: workspace-aware storage
// keys, metadata rules, the status subresource and printer columns. Its subpackages implement the
// strategies.
package registry
