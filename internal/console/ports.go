package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
)

// maxPorts limits the opened ports.
const maxPorts = 32

var errNotOpen = &proxy.Error{Status: http.StatusNotFound, Message: "This address is not open. Open the port again in the console."}

// ports serves guests' ports at RANDOM.localhost. The random name is the only credential, and gives
// each port its own origin.
type ports struct {
	server    *Server
	listeners []net.Listener

	mu     sync.Mutex
	byHost map[string]*openPort
}

// openPort is a port that the user has opened.
type openPort struct {
	key, uid string
	port     int
	proxy    *proxy.Proxy

	// turn has one element while a goroutine uses the following fields.
	turn chan struct{}
	conn *guestclient.Client
	// contract is the ComputeContract of the connection's guest.
	contract string
	closed   bool
}

// listenForPorts listens on both loopback addresses. A browser tries ::1 first, so another user who
// listened there would learn the random names.
func listenForPorts(ctx context.Context, s *Server) (*ports, error) {
	var config net.ListenConfig
	hasIPv6 := false
	if probe, err := config.Listen(ctx, "tcp6", "[::1]:0"); err == nil {
		hasIPv6 = true
		_ = probe.Close() // The probe has no connections.
	}
	for attempt := 0; ; attempt++ {
		v4, err := config.Listen(ctx, "tcp4", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		p := &ports{server: s, listeners: []net.Listener{v4}, byHost: map[string]*openPort{}}
		if !hasIPv6 {
			return p, nil
		}
		v6, err := config.Listen(ctx, "tcp6", "[::1]:"+p.number())
		if err == nil {
			p.listeners = append(p.listeners, v6)
			return p, nil
		}
		if err = errors.Join(err, v4.Close()); attempt == 10 {
			return nil, err
		}
	}
}

func (p *ports) number() string { return strconv.Itoa(p.listeners[0].Addr().(*net.TCPAddr).Port) }

func (p *ports) serve(ctx context.Context) {
	server := proxy.NewServer(ctx, p)
	var tasks sync.WaitGroup
	for _, l := range p.listeners {
		tasks.Go(func() { _ = server.Serve(l) }) // Serve ends with Close.
	}
	<-ctx.Done()
	_ = server.Close()
	tasks.Wait()
	p.remove(func(*openPort) bool { return true })
}

// ServeHTTP forwards a request to the port that its host names.
func (p *ports) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	o := p.byHost[r.Host]
	p.mu.Unlock()
	if o == nil {
		errNotOpen.ServeHTTP(w, r)
		return
	}
	// An idle connection of the proxy could lead to a guest that was replaced, so check the guest first.
	if _, err := p.connect(r.Context(), o); errors.Is(err, errReplaced) || errors.Is(err, errNotOpen) {
		errNotOpen.ServeHTTP(w, r)
		return
	} else if err != nil {
		failure := explain(err)
		(&proxy.Error{Status: http.StatusBadGateway, Message: failure.Message}).ServeHTTP(w, r)
		return
	}
	w.Header().Set("Referrer-Policy", "same-origin") // Other sites must not learn the name.
	o.proxy.Serve(w, r, o.port)
}

// connect returns a connection to the port's current guest.
func (p *ports) connect(ctx context.Context, o *openPort) (*guestclient.Client, error) {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if o.closed {
		return nil, errNotOpen
	}
	if g, err := p.server.hub.find(nil, o.key, o.uid); err == nil && o.conn != nil {
		select {
		case <-o.conn.Done():
		default:
			if name, _ := g.declared().ComputeContractName(); name == o.contract {
				return o.conn, nil
			}
		}
	}
	g, err := p.server.read(ctx, o.key, o.uid)
	if err != nil {
		return nil, err
	}
	o.disconnect()
	o.contract, _ = g.declared().ComputeContractName() // The login reports the error.
	o.conn, err = p.server.login(ctx, g, "")
	return o.conn, err
}

func (o *openPort) disconnect() {
	if o.conn != nil {
		_ = o.conn.Close() // The connection may be broken.
	}
	o.conn = nil
	o.proxy.Close()
}

func parsePort(value string) (int, error) {
	number, err := strconv.ParseUint(value, 10, 16)
	if err != nil || number == 0 {
		return 0, failf(http.StatusUnprocessableEntity, "invalid port %.40q: use a number from 1 to 65535", value)
	}
	return int(number), nil
}

// open logs in to a guest, and returns the URL of its port. A port keeps its URL while it is open.
// A port without a service is opened with a warning, because the service can start later.
func (p *ports) open(ctx context.Context, g *guest, value string) (string, error) {
	number, err := parsePort(value)
	if err != nil {
		return "", err
	}
	p.remove(func(o *openPort) bool {
		_, err := p.server.hub.find(nil, o.key, o.uid)
		return err != nil
	})
	o := &openPort{key: g.key(), uid: string(g.d.Meta.UID), port: number, turn: make(chan struct{}, 1)}
	o.proxy = proxy.New(func(ctx context.Context, port int) (net.Conn, error) {
		conn, err := p.connect(ctx, o)
		if err != nil {
			return nil, err
		}
		return conn.DialPort(ctx, port)
	}, nil)
	conn, err := p.connect(ctx, o)
	if err != nil {
		return "", err
	}
	probing, cancel := context.WithTimeout(ctx, proxy.ConnectTimeout)
	defer cancel()
	if err := guestclient.CheckListening(probing, conn.DialPort, number); errors.Is(err, guestclient.ErrPortClosed) {
		warn(ctx, fmt.Sprintf("Nothing listens on port %d of %s. Start a service that listens on localhost, and then use this address.", number, g.Name))
	}
	defer p.server.hub.refresh(g.d.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, other := range p.byHost {
		if other.belongsTo(g) && other.port == o.port {
			o.disconnect()
			return "http://" + host + "/", nil
		}
	}
	if len(p.byHost) >= maxPorts || ctx.Err() != nil {
		o.disconnect()
		return "", cmp.Or[error](ctx.Err(), failf(http.StatusTooManyRequests, "the console allows only %d open ports: close one first", maxPorts))
	}
	host := strings.ToLower(rand.Text()) + ".localhost:" + p.number()
	p.byHost[host] = o
	return "http://" + host + "/", nil
}

func (o *openPort) belongsTo(g *guest) bool { return o.key == g.key() && o.uid == string(g.d.Meta.UID) }

func (p *ports) close(g *guest, port string) {
	p.remove(func(o *openPort) bool { return o.belongsTo(g) && strconv.Itoa(o.port) == port })
	p.server.hub.refresh(g.d.Name)
}

// remove closes the matching ports and their streams.
func (p *ports) remove(matches func(*openPort) bool) {
	var removed []*openPort
	p.mu.Lock()
	for host, o := range p.byHost {
		if matches(o) {
			delete(p.byHost, host)
			removed = append(removed, o)
		}
	}
	p.mu.Unlock()
	for _, o := range removed {
		o.turn <- struct{}{}
		o.closed = true
		o.disconnect()
		<-o.turn
	}
}

// of returns the links to a guest's opened ports, and the actions that close them.
func (p *ports) of(g *guest) (links []Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, host := range slices.SortedFunc(maps.Keys(p.byHost), func(a, b string) int { return p.byHost[a].port - p.byHost[b].port }) {
		if o := p.byHost[host]; o.belongsTo(g) {
			links = append(links, Link{
				Text: fmt.Sprintf("Port %d", o.port), URL: "http://" + host + "/", Note: "Only on this machine",
				Actions: []Action{p.server.opts.action(g, "close", strconv.Itoa(o.port))},
			})
		}
	}
	return links
}
