package etcdstore

import (
	"bytes"
	"context"
	"errors"

	"k8s.io/apiserver/pkg/storage/value"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// Sealer encrypts what lies in etcd beside the ComputeContracts as these are encrypted.
type Sealer struct{ as value.Transformer } // nil: nothing is encrypted

// errSealed: there is no key for a value.
var errSealed = errors.New("the value is encrypted: add its key to --encryption-provider-config")

// NewSealer encrypts as the objects are, where they are.
func NewSealer(all value.ResourceTransformers) Sealer {
	if all == nil {
		return Sealer{}
	}
	return Sealer{all.TransformerForResource(socialweb.Resource("computecontracts"))}
}

func (s Sealer) seal(ctx context.Context, key string, plain []byte) ([]byte, error) {
	if s.as == nil {
		return plain, nil
	}
	return s.as.TransformToStorage(ctx, plain, value.DefaultContext(key))
}

// open a value. It is stale where it would be sealed otherwise today.
func (s Sealer) open(ctx context.Context, key string, stored []byte) (plain []byte, stale bool, err error) {
	switch sealed := bytes.HasPrefix(stored, []byte("k8s:enc:")); {
	case !sealed:
		return stored, s.as != nil, nil
	case s.as == nil:
		return nil, false, errSealed
	}
	return s.as.TransformFromStorage(ctx, stored, value.DefaultContext(key))
}
