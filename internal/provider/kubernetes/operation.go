package kubernetes

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// operation is one that was admitted: until another one is, it may change what names its root.
type operation struct {
	*Provider
	anchor *corev1.ConfigMap // as this order has written it last
	ledger *ledger
	starts map[string]*start // by the names of objects: the guests that shall be
	silent []types.UID       // machines that have ended, and whose consoles tell of no power-off
}

// admit an order: whoever comes with a lower token than was seen has lost the lease, and
// changes nothing. begin writes into the ledger what is to be done. An order that makes
// something needs a root.
func (p *Provider) admit(ctx context.Context, r provider.Ref, token int64, begin func(*ledger) error) (*operation, error) {
	for {
		anchor, l, err := p.read(ctx, r)
		if err != nil {
			return nil, err
		}
		if err := l.Admit(r, token); err != nil {
			return nil, err
		}
		if err := begin(l); err != nil {
			return nil, err
		}
		var made *root
		if !l.Deleting && (l.Busy || len(l.Roots) == 0) {
			if made, err = p.makeRoot(ctx, l); err != nil {
				return nil, err
			}
			l.Roots = append(l.Roots, *made)
		}
		l.Busy = true
		written, err := p.write(ctx, anchor, l)
		if err == nil {
			return &operation{Provider: p, anchor: written, ledger: l}, nil
		}
		if made != nil { // nothing names it
			err = errors.Join(err, p.removeRoot(ctx, *made))
		}
		if !apierrors.IsConflict(err) {
			return nil, fmt.Errorf("ledger: %w", err)
		}
	}
}

// end of an order. One that was carried out leaves the anchor free. One that has failed leaves it
// busy, since a call of it may be under way; where another order has begun, that is why.
func (o *operation) end(ctx context.Context, failed error) error {
	if failed != nil {
		if err := o.current(ctx); errors.Is(err, provider.ErrStaleToken) {
			return err
		}
		return failed
	}
	o.ledger.Busy = false
	return o.save(ctx)
}

// save the ledger, unless another order was admitted since.
func (o *operation) save(ctx context.Context) error {
	written, err := o.write(ctx, o.anchor, o.ledger)
	if apierrors.IsConflict(err) {
		return fmt.Errorf("%w: another provider call has started", provider.ErrStaleToken)
	}
	if err == nil {
		o.anchor = written
	}
	return err
}

// current is an error where another order was admitted since.
func (o *operation) current(ctx context.Context) error {
	anchor, l, err := o.read(ctx, o.ledger.Ref)
	if err != nil {
		return err
	}
	if anchor == nil || anchor.ResourceVersion != o.anchor.ResourceVersion {
		return fmt.Errorf("%w: got %d, the ledger has %d", provider.ErrStaleToken, o.ledger.Token, l.Token)
	}
	return nil
}
