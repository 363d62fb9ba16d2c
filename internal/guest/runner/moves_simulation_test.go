//go:build linux

package runner

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/statedir"
)

// moves is a simulation of a user who moves a project in several attempts. Its invariant: if a deploy succeeds, each import that it
// has named has arrived, now or earlier, and no data is lost that the user has not named.
type moves struct {
	*laptop
	random *rand.Rand
	serial int
	// written has the files that services have written, and that must exist unless they are in a backup for a replacement.
	written map[string]string
	// expendable has the files that were backed up during a deploy that named their target.
	expendable map[string]bool
}

func TestRulesHoldInRandomMoves(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			m := &moves{laptop: newLaptop(t, true), random: rand.New(rand.NewPCG(uint64(seed), 1)), written: map[string]string{}, expendable: map[string]bool{}}
			m.onBackup = m.backUpNamedData
			m.onStop = func(c *fakeContainer) {
				if m.random.IntN(3) == 0 {
					m.write(c.Service())
				}
			}
			m.mustDeploy(rollout.Updated)
			for range 25 {
				m.act()
				m.pass(m.random.IntN(8))
				m.requireNoLoss()
			}
			for range 2 { // The first command may only finish an earlier one.
				m.replaces, m.source = []string{"db", "./site"}, filepath.Join(m.dir, "db")
				m.mustDeployInTheEnd()
			}
			require.Equal(t, m.wanted(), m.data())
			m.requireGreen()
		})
	}
}

// mustDeployInTheEnd repeats a command once, because the guest may still be finishing an earlier one.
func (m *moves) mustDeployInTheEnd() {
	m.onStop = nil
	if _, err := m.tryDeploy(); err != nil {
		m.mustDeploy(rollout.Updated)
	}
	m.requireNoLoss()
}

func (m *moves) next() string {
	m.serial++
	return strconv.Itoa(m.serial)
}

// place returns the guest's path for a key of written.
func (m *moves) place(name string) string {
	if m.written[name] == "db" {
		return m.volume(name)
	}
	return m.site(name)
}

func (m *moves) write(service string) {
	name := "written-" + m.next()
	m.written[name] = map[string]string{"db": "db", "web": "./site"}[service]
	m.put(m.place(name), "data")
}

func (m *moves) backUpNamedData() string {
	for name, target := range m.written {
		m.expendable[name] = m.expendable[name] || slices.Contains(m.replaces, target) && statedir.Exists(m.place(name))
	}
	return project.Digest([]byte(m.next()))
}

func (m *moves) requireNoLoss() {
	for name := range m.written {
		require.True(m.t, m.expendable[name] || statedir.Exists(m.place(name)), "%s is lost", name)
	}
}

func (m *moves) runs(service string) bool {
	return slices.ContainsFunc(m.d.containers, func(c *fakeContainer) bool { return c.Service() == service && !c.Idle() })
}

func (m *moves) act() {
	actions := []string{"deploy", "deploy", "deploy", "deploy", "write", "write", "export", "upload", "checkout", "empty", "reboot", "power", "move"}
	action := actions[m.random.IntN(len(actions))]
	m.t.Log(action)
	service := []string{"db", "web"}[m.random.IntN(2)]
	switch action {
	case "deploy":
		m.deployAny()
	case "write":
		if m.runs(service) {
			m.write(service)
		}
	case "export":
		m.put(filepath.Join(m.dir, "db", "base", "rows"), "rows "+m.next())
	case "upload":
		m.put(m.own("photo-"+m.next()), "photo")
	case "checkout":
		m.copyTree(m.own(""), "mode")
		require.NoError(m.t, os.RemoveAll(m.own("2020")))
	case "empty":
		m.emptySite()
	case "reboot":
		m.reboot()
	case "power":
		m.losePower()
	case "move":
		m.move()
	}
}

// emptySite lets the service delete all its files. Only a replacement may then bring others.
func (m *moves) emptySite() {
	if !m.runs("web") {
		return
	}
	require.NoError(m.t, errors.Join(os.RemoveAll(m.site("")), os.Mkdir(m.site(""), 0o700)))
	maps.DeleteFunc(m.written, func(_, target string) bool { return target == "./site" })
	if m.store().Pending() != nil {
		return
	}
	m.replaces, m.source = nil, ""
	onStop := m.onStop
	m.onStop = nil
	m.reboot()
	_, err := m.tryDeploy()
	m.onStop = onStop
	require.Empty(m.t, contentsOf(m.t, m.site("")), "a deploy has filled the emptied mount: %v", err)
}

func (m *moves) deployAny() {
	m.replaces = [][]string{nil, nil, {"db"}, {"./site"}, {"db", "./site"}}[m.random.IntN(5)]
	m.source = filepath.Join(m.dir, "db")
	switch form := m.random.IntN(4); {
	case form == 0 && !slices.Contains(m.replaces, "db"):
		m.source = ""
	case form == 1:
		m.pack("-C", "db", ".")
	case form == 2:
		m.pack("-C", "db", ".")
		m.pipe()
	}
	switch m.random.IntN(4) {
	case 0:
		m.dieAfter = 1 + m.random.IntN(30)
	case 1:
		m.crashAfter = 1 + m.random.IntN(70)
		m.before = func() { // An outage can then precede the runner's retry.
			if m.crashAfter <= 0 {
				m.dieAfter = 1
			}
		}
	}
	_, err := m.tryDeploy()
	m.t.Log(m.replaces, filepath.Base(m.source), err)
	m.crashAfter, m.dieAfter, m.before = 0, 0, func() {}
	if err != nil && m.random.IntN(3) == 0 {
		[]func(){m.losePower, m.move}[m.random.IntN(2)]()
	}
	if err == nil && m.source != "" {
		require.Equal(m.t, statedir.Text(filepath.Join(m.dir, "db", "base", "rows")), statedir.Text(m.volume("base/rows")), "the import has not arrived")
	}
}
