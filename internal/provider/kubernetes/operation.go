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

// operation is a provider call that has passed the fencing check in admit. Until another call
// passes that check, the operation may change the objects that its root ConfigMap owns.
type operation struct {
	*Provider
	anchor *corev1.ConfigMap // as this call last wrote it
	ledger *ledger
	starts map[string]*start // the desired guests, by object name
	silent []types.UID       // stopped machines whose consoles show no power-off
}

// admit checks the fencing token and starts an operation. If the token is lower than the ledger's
// token, the caller has lost its lease, and admit changes nothing. The function in the argument
// begin records the intended change in the ledger.
//
// The operation gets a new root ConfigMap if no root exists or if the anchor is marked as busy. No
// root is created while the deployment is being deleted.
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
		if made != nil { // The new root does not own any objects yet.
			err = errors.Join(err, p.removeRoot(ctx, *made))
		}
		if !apierrors.IsConflict(err) {
			return nil, fmt.Errorf("ledger: %w", err)
		}
	}
}

// end finishes an operation. If the operation succeeded, the method clears Busy in the
// ledger. If the operation failed, Busy stays set, because a request to the cluster may still be in
// flight. If another provider call has started in the meantime, the result is ErrStaleToken instead
// of the operation's error.
func (o *operation) end(ctx context.Context, failed error) error {
	if failed != nil {
		if err := o.checkCurrent(ctx); errors.Is(err, provider.ErrStaleToken) {
			return err
		}
		return failed
	}
	o.ledger.Busy = false
	return o.save(ctx)
}

// save writes the ledger. It returns ErrStaleToken if another call has been admitted since this
// one.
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

// checkCurrent returns ErrStaleToken if the ledger has changed since this call last wrote it.
func (o *operation) checkCurrent(ctx context.Context) error {
	anchor, l, err := o.read(ctx, o.ledger.Ref)
	if err != nil {
		return err
	}
	if anchor == nil || anchor.ResourceVersion != o.anchor.ResourceVersion {
		return fmt.Errorf("%w: got %d, the ledger has %d", provider.ErrStaleToken, o.ledger.Token, l.Token)
	}
	return nil
}
