package controller

import (
	"context"
	"errors"
	"io"
)

func (o *Options) validateNotify() error {
	return o.Notify.Validate("--notify-url-file", "--notify-format", "--notify-ping-url-file")
}

// SendTest sends a test message and a ping. It requires no cluster.
func (o *Options) SendTest(ctx context.Context, out io.Writer) error {
	if !o.Notify.Enabled() {
		return errors.New("--notify-test: requires --notify-url-file or --notify-ping-url-file")
	}
	if err := o.validateNotify(); err != nil {
		return err
	}
	return o.Notify.Test(ctx, out)
}
