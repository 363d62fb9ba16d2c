package socialweb

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object

// AtprotoRepoMarketOptions contains the query parameters of a call to the market subresource of an
// AtprotoRepo.
type AtprotoRepoMarketOptions struct {
	metav1.TypeMeta
	// path is the method to call, for example com.atproto.repo.putRecord.
	Path string
}
