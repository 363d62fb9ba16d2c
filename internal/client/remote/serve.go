package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"k8s.io/client-go/rest"

	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	// dialTimeout is shorter than the timeout of a login to a guest, so that the client learns the cause.
	dialTimeout = 10 * time.Second
	// The connection's window is much larger than that of a stream, so that a guest that stops reading blocks no other stream.
	streamWindow, connectionWindow = 2 << 20, 64 << 20
)

// ServeOptions configures [Serve].
type ServeOptions struct {
	// Kubeconfigs lists files. Serve uses the first one that is the kubeconfig of an installation.
	Kubeconfigs []string
	// DeployOnly allows only the requests of deploy, expose and status, and only connections to the SSH ports of guests.
	DeployOnly bool
}

// Serve answers a [Tunnel] until the input or ctx ends.
func Serve(ctx context.Context, o ServeOptions, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	handler, missing := newHandler(o)
	server := &http.Server{ //nolint:gosec // sshd has authenticated the only client
		Protocols: onlyHTTP2(), BaseContext: func(net.Listener) context.Context { return ctx },
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connectionWindow},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if missing != nil {
				fail(w, StepKubeconfig, missing, "log in as the user who ran setup, or run there as this user: sudo infra-apiserver standalone kubeconfig")
				return
			}
			handler.ServeHTTP(w, r)
		}),
	}
	if _, err := io.WriteString(out, greeting); err != nil {
		return err
	}
	if err := server.Serve(&singleListener{conn: &stream{in, out, cancel}, ended: ctx.Done()}); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func newHandler(o ServeOptions) (http.Handler, error) {
	config, err := loadInstallation(o.Kubeconfigs)
	if err != nil {
		return nil, err
	}
	target, err := url.Parse(config.Host)
	if err != nil {
		return nil, err
	}
	transport, err := rest.TransportFor(config)
	if err != nil {
		return nil, err
	}
	api := &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, ErrorHandler: failService}
	if o.DeployOnly {
		config.QPS = -1 // The status of many guests opens their connections at once.
		reader, err := typed.NewForConfig(config)
		if err != nil {
			return nil, err
		}
		return deployOnly{api, reader.ComputeContracts()}, nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect {
			connect(w, r)
			return
		}
		api.ServeHTTP(w, r)
	}), nil
}

func failService(w http.ResponseWriter, _ *http.Request, err error) {
	if _, foreign := errors.AsType[*tls.CertificateVerificationError](err); foreign {
		fail(w, StepKubeconfig, errors.New("the existing one belongs to another installation"), "run there: sudo infra-apiserver standalone kubeconfig")
		return
	}
	fail(w, StepService, err, "to see why, run there: sudo infra-apiserver standalone status")
}

func connect(w http.ResponseWriter, r *http.Request) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(r.Context(), "tcp", r.Host)
	if err != nil {
		fail(w, StepGuest, err, "to see whether the guest runs, use kubectl infra status")
		return
	}
	out := flushingWriter{w}
	_, _ = out.Write(nil) // This sends the header. Join notices a broken stream.
	Join(r.Context(), conn, r.Body, out)
}

func fail(w http.ResponseWriter, step Step, cause error, remedy string) {
	w.Header().Set(stepHeader, string(step))
	http.Error(w, cause.Error()+"; "+remedy, http.StatusServiceUnavailable)
}

type flushingWriter struct{ to http.ResponseWriter }

func (w flushingWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	return n, cmp.Or(err, http.NewResponseController(w.to).Flush())
}

// singleListener accepts one connection, and then waits for its end.
type singleListener struct {
	conn     net.Conn
	accepted bool
	ended    <-chan struct{}
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.ended
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *singleListener) Close() error   { return l.conn.Close() }
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }
