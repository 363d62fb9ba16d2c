package kubectlinfra

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// otherBidder is the target of moves. The old guests run at the local account, whose handle the plugin finds on loopback.
const otherBidder = "did:web:other.localhost"

var (
	newerID = "bbbbbbbb" + strings.Repeat("2", 56)
	olderID = "aaaaaaaa" + strings.Repeat("1", 56)
)

// TestDataCommands runs the commands for data against a server without controllers. The tests write
// the status that the controllers would write.
func TestDataCommands(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	for name, run := range map[string]func(*testing.T, plugin){
		"backup":        testBackup,
		"backups":       testBackups,
		"move":          testMove,
		"move --abort":  testAbortMove,
		"private abort": testAbortKeepsScriptsPrivate,
		"public abort":  testAbortKeepsAPublicInfraPublic,
		"lost log":      testLostLog,
		"refusals":      testDataRefusals,
		"restore":       testRestore,
		"clone":         testClone,
		"--skip-backup": testSkipBackup,
		"delete":        testDeleteWithFailingBackup,
		"agree":         testAgreeToData,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, p)
		})
	}
}

func testBackup(t *testing.T, p plugin) {
	g := p.dataGuest(t, "manual")
	require.Contains(t, p.run(t, "backup", g.name, "--dry-run"), "backup requested (dry run)")
	require.Contains(t, p.typing(t, "n\n", "backup", g.name, "--claim").err, "canceled: nothing was changed")
	require.Contains(t, p.do(t.Context(), "backup", g.name, "--drop-damaged", "--wait=false").err, "does not report damaged backups")
	require.Empty(t, g.instructions(t))

	b := p.background(t, "backup", g.name)
	b.shows(t, "Waiting for the backup to start")
	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Data.Progress = &v1alpha1.DataProgress{Operation: v1alpha1.OperationBackup, Bytes: 1 << 20, TotalBytes: 3 << 20}
	})
	b.shows(t, "Backing up the data: 1Mi of 3Mi\n")
	token := g.guest(t, "old").Annotations[v1alpha1.AnnotationBackup]
	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Data.Progress, s.Data.LastRequest = nil, &v1alpha1.BackupRequestResult{Token: token, BackupID: newerID}
	})
	b.shows(t, `contract/db backed up as bbbbbbbb \(3Mi\)\n`)

	b = p.background(t, "backup", g.name, "--claim")
	b.shows(t, "Waiting for the backup to start")
	token = g.guest(t, "old").Annotations[v1alpha1.AnnotationClaimBackups]
	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Data.LastRequest = &v1alpha1.BackupRequestResult{Token: token, Error: "check the Secret backups"}
	})
	b.shows(t, "error: .* is not complete: check the Secret backups\n")
	require.Contains(t, p.do(t.Context(), "backup", g.name, "--timeout=1s").err, "timed out")

	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonRepositoryDamaged, "data is missing from 3 of its backups")
	})
	require.Regexp(t, `(?s)3 of its backups.*permanently deletes`, p.typing(t, "n\n", "backup", g.name, "--drop-damaged").err)
	require.NotContains(t, g.guest(t, "old").Annotations, model.AnnotationDropDamagedBackups)
	p.run(t, "backup", g.name, "--drop-damaged", "--wait=false")
	instructions := g.guest(t, "old").Annotations
	require.Equal(t, instructions[v1alpha1.AnnotationBackup], instructions[model.AnnotationDropDamagedBackups])
}

func testBackups(t *testing.T, p plugin) {
	g := p.dataGuest(t, "listed")
	require.Regexp(t, `^ID +TIME +AGE +SIZE +KIND +GENERATION\nbbbbbbbb +\S+Z +5h +3Mi +Manual +1\naaaaaaaa .* Scheduled,Inconsistent +1\n$`, p.run(t, "backups", g.name))
	require.Equal(t, newerID+"\n"+olderID+"\n", p.run(t, "backups", g.name, "db", "-o", "name"))
	require.Contains(t, p.run(t, "backups", g.name, "-o", "yaml"), "repository: listed/db\n")
	require.Equal(t, []string{"bbbbbbbb", "aaaaaaaa"}, p.completions(t, "restore", g.name, "--from", ""))
	require.Regexp(t, `TIME LEFT +LAST BACKUP\nlisted +Running .* 5h ago\n$`, p.run(t, "list", g.name))
	require.Regexp(t, `Data +Active +last backup bbbbbbbb, 5h ago`, p.run(t, "tree", g.name))

	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonHookFailed, "fix the hook")
	})
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.States[0].BackupProblem = &v1alpha1.BackupProblem{Reason: v1alpha1.ReasonHookFailed, Message: "fix the hook"}
	})
	require.Regexp(t, `5h ago \(HookFailed\) .* fix the hook\n$`, p.run(t, "list", g.name, "-o", "wide"))
	require.Regexp(t, "^Warning: fix the hook; the list comes from the status: .*no requester has answered", p.do(t.Context(), "backups", g.name).err)
	require.Contains(t, p.run(t, "tree", g.name), "BackedUp=False, HookFailed: fix the hook")

	require.Regexp(t, `(?s)"gone" not found.*cannot read the backup storage`, p.do(t.Context(), "backups", "gone").err)

	password := p.do(t.Context(), "backups", g.name, "--print-password")
	require.Regexp(t, `^\S{20,}\n$`, password.out)
	require.Contains(t, password.err, "repository is listed/db ")
	require.Equal(t, password.out, p.run(t, "backups", "--print-password"))
}

func testMove(t *testing.T, p plugin) {
	g := p.dataGuest(t, "moving")
	require.Contains(t, p.run(t, "move", g.name, "--to", p.PDS.DID), "moved (no change)")
	require.Contains(t, p.typing(t, "\n", "move", g.name, "--to", otherBidder).err, "Only the data in /srv is moved")
	for _, mode := range []string{"--dry-run", "--dry-run=server"} {
		require.Contains(t, p.run(t, "move", g.name, "--to", otherBidder, mode, "-o", "yaml"), "- "+otherBidder)
	}
	require.Empty(t, g.contract(t).BidderDIDs)

	b := p.background(t, "move", g.name, "--to", otherBidder)
	b.shows(t, "Waiting for the controller")
	require.Equal(t, []string{otherBidder}, g.contract(t).BidderDIDs)
	next := g.addGuest(t, "new", otherBidder, v1alpha1.DataStandby, 0)
	g.status(t, "new", func(s *v1alpha1.ComputeContractStatus) {
		s.Data.Progress = &v1alpha1.DataProgress{Operation: v1alpha1.OperationRestore, Bytes: 2 << 20, TotalBytes: 3 << 20}
	})
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Replacements, s.States = next, entry(v1alpha1.GuestMoving, v1alpha1.VerdictWaiting, "Moving", v1alpha1.StepRestoring, "")
	})
	b.shows(t, "Restoring the data: 2Mi of 3Mi\n")
	require.Regexp(t, `\nmoving +Moving `, p.run(t, "list", g.name))
	require.Contains(t, p.do(t.Context(), "move", g.name, "--to", p.PDS.DID).err, "--abort")

	g.status(t, "new", func(s *v1alpha1.ComputeContractStatus) {
		s.Phase, s.Data.Progress, s.Data.Generation = v1alpha1.ComputeHeld, nil, 2
	})
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Requests, s.Replacements, s.States = next, nil, entry(v1alpha1.GuestRunning, v1alpha1.VerdictReached, "", "", "")
	})
	b.shows(t, "contract/db moved\n")
}

// The new guest of a move has failed its user data. The command must report that. An abort must
// mark the old guest, and must revert every edit that requires a new guest.
func testAbortMove(t *testing.T, p plugin) {
	g := p.dataGuest(t, "aborted")
	before := g.contract(t)
	require.Contains(t, p.do(t.Context(), "move", g.name, "--abort").err, "no move of contract db of infra aborted is in progress")
	p.change(t, g.name, func(o *v1alpha1.Infra) {
		c := &o.Spec.Contracts[0]
		c.BidderDIDs, c.Image, c.Ports = []string{otherBidder}, "other", []v1alpha1.ContractPort{{Name: "http", Port: 80}}
	})
	next := g.addGuest(t, "new", otherBidder, v1alpha1.DataActive, 2)
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Replacements, s.States = next, entry(v1alpha1.GuestMoveBlocked, v1alpha1.VerdictFailed, v1alpha1.ReasonMoveFailed, "", "user data failed: exit code 7")
	})
	require.Regexp(t, `(?s)user data failed: exit code 7.*kubectl infra move aborted db --abort`, p.do(t.Context(), "move", g.name, "--to", otherBidder).err)
	require.Regexp(t, `\naborted +Move blocked `, p.run(t, "list", g.name))

	require.Regexp(t, `(?s)written in the new guest is lost.*reverts bidderDids, image, ports.*canceled`, p.typing(t, "n\n", "move", g.name, "--abort").err)
	require.Empty(t, g.instructions(t))
	b := p.background(t, "move", g.name, "--abort")
	b.shows(t, "Waiting for the controller")
	require.Equal(t, "aborted-new", g.guest(t, "old").Annotations[v1alpha1.AnnotationAbortMove])
	require.Equal(t, before, g.contract(t))
	g.report(t, func(*v1alpha1.InfraStatus) {})
	b.shows(t, "Stopping the new guest") // The failure of the move is not the result of the abort.
	for _, step := range []v1alpha1.GuestStep{v1alpha1.StepChangingPower, v1alpha1.StepComparingPorts} {
		g.report(t, func(s *v1alpha1.InfraStatus) {
			s.Replacements, s.States = nil, entry(v1alpha1.GuestRunning, v1alpha1.VerdictReached, "", step, "")
		})
		b.shows(t, fault.Steps[step])
	}
	g.report(t, func(s *v1alpha1.InfraStatus) { s.States[0].Step = "" })
	b.shows(t, "contract/db move aborted\n")

	// The move has interrupted the user data of the old guest.
	g.report(t, func(s *v1alpha1.InfraStatus) { s.Replacements, s.States[0].Step = next, v1alpha1.StepAborting })
	b = p.background(t, "move", g.name, "--abort")
	b.shows(t, "Stopping the new guest")
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Replacements, s.States = nil, entry(v1alpha1.GuestUserDataFailed, v1alpha1.VerdictFailed, v1alpha1.ReasonUserDataFailed, "", "exit code 125")
	})
	b.shows(t, "exit code 125; it does not run again")
}

// Each command is invalid for the guest. It must name the remedy, and must not change the contract.
func testDataRefusals(t *testing.T, p plugin) {
	g := p.dataGuest(t, "refused")
	refuses := func(want string, args ...string) {
		t.Helper()
		generation := p.get(t, g.name).Generation
		r := p.do(t.Context(), append([]string{args[0], g.name}, args[1:]...)...)
		assert.Equal(t, 1, r.code, args)
		assert.Contains(t, r.err, want, args)
		assert.Equal(t, generation, p.get(t, g.name).Generation, args)
	}
	refuses("specify either --to HOST or --abort", "move")
	refuses("specify either --to HOST or --abort", "move", "--to", otherBidder, "--abort")
	refuses("specify --from", "restore")
	refuses(`invalid backup "abc"`, "restore", "--from", "abc")
	refuses("has no backup cccccccc", "restore", "--from", "cccccccc")
	refuses(`has no contract "other"`, "backup", "other")
	refuses("no move of contract db of infra refused is in progress", "move", "--stop-first")
	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice, "soon")
	})
	refuses("the host has announced the end", "restore", "--from", "latest", "--stop-first")

	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionBackedUp, metav1.ConditionFalse, v1alpha1.ReasonRepositoryMissing, "no backups")
	})
	refuses("kubectl infra backup refused db --claim", "restore", "--from", "none")
	g.status(t, "old", func(s *v1alpha1.ComputeContractStatus) {
		s.Conditions = condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, v1alpha1.ReasonStopped, "the guest is stopped")
	})
	p.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Contracts[0].PowerState = v1alpha1.PowerStopped })
	for _, args := range [][]string{{"backup"}, {"move", "--to", otherBidder}, {"restore", "--from", "latest"}} {
		refuses("kubectl infra start refused db", args...)
	}
	p.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Contracts[0].DenyBidderDIDs = []string{otherBidder} })
	refuses("remove the host from denyBidderDids", "move", "--to", otherBidder)
	p.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Contracts[0].Replace = v1alpha1.ReplaceOnFailure })
	const patch = `kubectl patch infra refused -p '{"spec":{"contracts":[{"name":"db","replace":"OnChange"}]}}'`
	refuses(patch, "move", "--to", otherBidder)
	refuses(patch, "restore", "--from", "latest")

	p.change(t, g.name, func(o *v1alpha1.Infra) {
		o.Spec.Backups, o.Spec.Contracts = nil, []v1alpha1.Contract{{Name: "db", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange}}
	})
	refuses("declares no data", "backup")
	refuses("declares no data", "restore", "--from", "latest")
	require.Contains(t, p.do(t.Context(), "move", g.name, "--to", otherBidder, "--yes", "--wait=false").err, "Warning: contract db of infra refused declares no data, so its disk is not moved")
}

// The same backup is restored twice, and then a backup that the repository lacks. The second restore
// must use a new token, and the third must leave the contract as it was.
func testRestore(t *testing.T, p plugin) {
	g := p.dataGuest(t, "rollback")
	b := p.background(t, "restore", g.name, "--from", "aaaaaaaa")
	b.shows(t, "(?s)is inconsistent.*Waiting for the controller")
	require.Equal(t, "aaaaaaaa", g.contract(t).Data.From)
	require.Contains(t, p.run(t, "restore", g.name, "--from", olderID, "--wait=false"), "restore requested (no change)")
	first := g.contract(t).Data.RestoreKey()
	next := g.addGuest(t, "new", p.PDS.DID, v1alpha1.DataActive, 2)
	g.status(t, "new", func(s *v1alpha1.ComputeContractStatus) { s.Data.AppliedFrom = []string{"aaaaaaaa", first} })
	g.report(t, func(s *v1alpha1.InfraStatus) { s.Requests = next })
	b.shows(t, "contract/db restored\n")

	p.run(t, "restore", g.name, "--from", "aaaaaaaa", "--wait=false")
	second := g.contract(t).Data.RestoreKey()
	require.NotEqual(t, first, second)

	const missing = "gone/guest@cccccccc"
	b = p.background(t, "restore", g.name, "--from", "gone@cccccccc")
	b.shows(t, "(?s)only the controller can check.*Waiting for the controller")
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.States = entry(v1alpha1.GuestRunning, v1alpha1.VerdictFailed, v1alpha1.ReasonBackupNotFound, v1alpha1.StepFindingBackup, "correct "+missing)
	})
	b.shows(t, "the backup does not exist: correct "+missing+"; the contract was reverted\n")
	require.Equal(t, second, g.contract(t).Data.RestoreKey())
}

func testClone(t *testing.T, p plugin) {
	g := p.dataGuest(t, "source")
	secret := &v1alpha1.SecretReference{Name: "bucket"}
	p.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Backups[0].SecretRef = secret })
	require.Contains(t, p.do(t.Context(), "create", "copy", "--from", "source@cccccccc").err, "has no backup cccccccc")
	require.Contains(t, p.do(t.Context(), "backups", g.name, "--print-password").err, "read the key password of the Secret bucket")
	p.run(t, "create", "copy", "--from", "source@latest", "--wait=false")
	spec := p.get(t, "copy").Spec
	require.Equal(t, []string{"/srv"}, spec.Contracts[0].Data.Paths)
	require.Regexp(t, "^source/db@bbbbbbbb#.", spec.Contracts[0].Data.RestoreKey())
	require.Equal(t, secret, spec.Backups[0].SecretRef)
}

func testSkipBackup(t *testing.T, p plugin) {
	for _, verb := range []string{"release", "stage", "delete"} {
		g := p.dataGuest(t, "skip-"+verb)
		args := []string{verb, g.name, "--skip-backup"}
		if verb == "stage" { // No controller runs.
			args = append(args, "--wait=false")
		}
		if verb == "delete" { // Only the contract is removed, because the Infra has a second one.
			p.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Contracts = append(o.Spec.Contracts, contracts("other")...) })
			args = []string{verb, g.name + "/db", "--skip-backup", "--wait=false"}
		}
		require.Contains(t, p.typing(t, "n\n", args[:2]...).err, "takes a final one")
		require.Contains(t, p.typing(t, "n\n", args...).err, "the changes since the last one are not backed up")
		p.run(t, append(args, "--dry-run=server")...)
		require.Empty(t, g.instructions(t), verb)
		p.run(t, args...)
		require.Equal(t, "true", g.guest(t, "old").Annotations[v1alpha1.AnnotationSkipFinalBackup], verb)
	}
	require.Empty(t, p.get(t, "skip-delete").Spec.Backups)

	// The server refuses the release because of an invalid field manager. The mark must be removed.
	g := p.dataGuest(t, "skip-failed")
	require.Equal(t, 1, p.do(t.Context(), "release", g.name, "--skip-backup", "--field-manager", strings.Repeat("x", 200)).code)
	require.Empty(t, g.instructions(t))
	p.run(t, "release", g.name)
	p.run(t, "release", g.name, "--skip-backup")
	require.NotEmpty(t, g.instructions(t), "a release that has begun must accept --skip-backup")
}

// The final backup fails, and a finalizer keeps the Infra. The command must give the reason and the
// remedy in one warning, and again in its error.
func testDeleteWithFailingBackup(t *testing.T, p plugin) {
	g := p.dataGuest(t, "stuck")
	p.change(t, g.name, func(o *v1alpha1.Infra) { o.Finalizers = append(o.Finalizers, "example.com/keep") })
	p.run(t, "delete", g.name, "--wait=false")
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.States = entry(v1alpha1.GuestEnding, v1alpha1.VerdictWaiting, v1alpha1.ReasonBackupFailed, v1alpha1.StepBackingUp, "")
		s.States[0].BackupProblem = &v1alpha1.BackupProblem{Reason: v1alpha1.ReasonPathMissing, Message: "no /srv/bd"}
	})
	r := p.do(t.Context(), "delete", g.name, "--timeout=2s")
	require.Equal(t, 1, r.code)
	require.Regexp(t, `Warning: .* PathMissing: no /srv/bd; .* --skip-backup\nerror: .* has not finished .* PathMissing: no /srv/bd; .* --skip-backup\n$`, r.err)
	require.Equal(t, 2, strings.Count(r.err, "waits for its final backup"))
	p.run(t, "delete", g.name, "--skip-backup", "--wait=false")
	require.Equal(t, "true", g.guest(t, "old").Annotations[v1alpha1.AnnotationSkipFinalBackup])
}

// An edit of the record shortens the retention. agree must show that change, and approve it only with --yes.
func testAgreeToData(t *testing.T, p plugin) {
	g := p.dataGuest(t, "agreed")
	p.change(t, g.name, func(o *v1alpha1.Infra) {
		o.Spec.Private, o.Spec.Record = nil, &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "default"}}
	})
	p.edit(t, g.name, func(record map[string]any) {
		record["contracts"].([]any)[0].(map[string]any)["data"].(map[string]any)["keepDays"] = int64(1)
	})
	testwait.Until(t, "the edit of the record", func() error {
		if days := g.contract(t).Data.Days(); days != 1 {
			return fmt.Errorf("keepDays = %d, want 1", days)
		}
		return nil
	})
	agreed := func() bool {
		spec := p.get(t, g.name).Spec
		return spec.Backups[0].Recipient == spec.Contracts[0].BackupRecipient()
	}
	require.Regexp(t, `Data paths: +/srv\n(?s:.*)Days to keep: +1 \(was 30\)\n`, p.run(t, "agree", g.name))
	require.False(t, agreed())
	p.run(t, "agree", g.name, "--yes")
	require.True(t, agreed())
}

func TestCreateWithData(t *testing.T) {
	const want = `  backups:
  - contract: guest
  contracts:
  - data:
      from: db/guest@aaaaaaaa
      paths:
      - /srv/a,b
      - /srv/it's
    name: guest
    onPowerOff: Stop
    replace: OnChange
    state: Requested
    userData: |
      #!/bin/sh
      mkdir -p '/srv/a,b' '/srv/it'\''s'
`
	r := runOffline(t, "create", "copy", "--dry-run", "-o", "yaml", "--data", "/srv/a,b/", "--data", "/srv/it's", "--from", "db@aaaaaaaa")
	require.Contains(t, regexp.MustCompile(` +restoreToken: .*\n`).ReplaceAllString(r.out, ""), want, r.err)
	require.Contains(t, runOffline(t, "create", "db", "--dry-run", "-o", "yaml", "--data", "/var/lib/postgresql").out, "- /etc/postgresql\n")
	for args, want := range map[string]string{
		"--data srv":                   "must be an absolute path",
		"--data /srv --prepare doc.go": "make #!/bin/sh its first line",
		"--data /etc/ssh":              "belongs to the guest's system",
		"--data /srv --data /srv/a":    `overlaps "/srv"`,
		"--data /srv --ttl 1h":         "an EphemeralInfra has no backups",
		"--data /srv --from db@xyz":    `invalid backup "db@xyz"`,
	} {
		assert.Contains(t, runOffline(t, strings.Fields("create copy --dry-run "+args)...).err, want, args)
	}
}
