package health

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	current, inProgress, failed, terminating = status.CurrentStatus, status.InProgressStatus, status.FailedStatus, status.TerminatingStatus
	yes, no                                  = metav1.ConditionTrue, metav1.ConditionFalse
)

// state is one test case. It contains an object's history, and the health that kstatus and Argo CD
// must report afterwards.
type state struct {
	name    string
	history step
	want    status.Status
	// cause is text that must appear in the messages of both kstatus and Argo CD.
	cause string
	// argo is Argo CD's verdict, if it differs from the kstatus verdict.
	argo string
	// The field named "ready" is the expected status of a deployment's Ready condition. The field
	// named "column" is the expected phase in `kubectl get`. Both fields are optional.
	ready  metav1.ConditionStatus
	column string
	// configured is the expected status of ContractsConfigured, or "absent". It is optional.
	configured string
	// obstacle is the expected obstacle of the contract. It is optional, and "none" means that there is none.
	obstacle string
}

func TestVerdicts(t *testing.T) {
	for kind, states := range map[string][]state{
		"Infra": infraStates(), "EphemeralInfra": jobStates(), "ComputeContract": contractStates(),
		"ManagedDeployment": managedStates(), "Other": otherStates(),
	} {
		for _, s := range states {
			t.Run(kind+"/"+s.name, func(t *testing.T) {
				w := &world{api: newAPI(t)}
				s.history(w)
				u := w.unstructured(w.object)
				got, err := status.Compute(u)
				must(t, err)
				if got.Status != s.want || s.argo == "" && !strings.Contains(got.Message, s.cause) {
					t.Errorf("kstatus = %s (%s), want %s (%s)", got.Status, got.Message, s.want, s.cause)
				}
				want := cmp.Or(s.argo, argoHealth[s.want])
				if health, message := runArgoCheck(t, u); health != want || !strings.Contains(message, s.cause) {
					t.Errorf("Argo CD = %s (%s), want %s (%s)", health, message, want, s.cause)
				}
				if s.ready != "" && !meta.IsStatusConditionPresentAndEqual(w.deployment().Status.Conditions, v1alpha1.ConditionReady, s.ready) {
					t.Errorf("conditions = %v, want Ready=%s", w.deployment().Status.Conditions, s.ready)
				}
				checkDeployment(t, w, s, want)
				if got := w.phaseColumn(w.object); s.column != "" && got != s.column {
					t.Errorf("PHASE = %q, want %q", got, s.column)
				}
			})
		}
	}
}

// checkDeployment checks what `kubectl infra wait` reads. Its verdict must be that of Argo CD.
func checkDeployment(t *testing.T, w *world, s state, argo string) {
	t.Helper()
	d := view.AsDeployment(w.object)
	if d == nil {
		return
	}
	verdicts := map[string]string{"": "Healthy", model.ConditionReconciling: "Progressing", model.ConditionStalled: "Degraded"}
	if got := model.HealthOf(d.Meta, d.Status); verdicts[got.Type] != argo {
		t.Errorf("the verdict of wait = %+v, want %s", got, argo)
	}
	configured := ptr.Deref(meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionContractsConfigured), metav1.Condition{Status: "absent"})
	if s.configured != "" && string(configured.Status) != s.configured {
		t.Errorf("ContractsConfigured = %s, want %s", configured.Status, s.configured)
	}
	if s.obstacle != "" && cmp.Or(d.Status.StateOf("vm").Obstacle, "none") != s.obstacle {
		t.Errorf("state = %+v, want the obstacle %s", d.Status.StateOf("vm"), s.obstacle)
	}
}

func then(steps ...step) step {
	return func(w *world) {
		for _, s := range steps {
			s(w)
		}
	}
}

func spec(state v1alpha1.ContractState, replace v1alpha1.ReplacePolicy) v1alpha1.InfraSpec {
	return v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{Name: "vm", State: state, Replace: replace, Image: "debian", UserData: "#!/bin/sh"}}}
}

func image(name string) step { return contractEdited(func(c *v1alpha1.Contract) { c.Image = name }) }

// boundTo creates an Infra that is bound to a record in repo. If repo is nil, the AtprotoRepo does
// not exist.
func boundTo(repo *v1alpha1.AtprotoRepo) step {
	s := spec(v1alpha1.ContractRequested, "")
	s.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "default"}}
	return then(func(w *world) { w.repo = repo }, created(&v1alpha1.Infra{Spec: s}))
}

func storedCondition(c metav1.Condition) step {
	return stored(func(s *v1alpha1.EphemeralInfraStatus) { meta.SetStatusCondition(&s.Conditions, c) })
}

var (
	noImage      = finished(v1alpha1.ComputeFailed, "it has no image")
	emergency    = guestReports(condition(v1alpha1.ConditionGuestBooted, no, v1alpha1.ReasonEmergencyMode, "in emergency mode"))
	poweredOff   = guestReports(condition(v1alpha1.ConditionGuestStopped, yes, v1alpha1.ReasonPoweredOff, "it powered itself off"))
	powerApplied = guestReports(condition(v1alpha1.ConditionGuestStopped, yes, v1alpha1.ReasonStopped, ""), condition(v1alpha1.ConditionPowerApplied, yes, v1alpha1.ReasonPowerApplied, ""))
)

func infraStates() []state {
	infra := func(state v1alpha1.ContractState, replace v1alpha1.ReplacePolicy) step {
		return created(&v1alpha1.Infra{Spec: spec(state, replace)})
	}
	setState := func(s v1alpha1.ContractState) step { return contractEdited(func(c *v1alpha1.Contract) { c.State = s }) }
	refuse := func(reason string) step { return func(w *world) { w.refusal = reason } }
	repo := func(wanted, granted v1alpha1.RepoAccess, execution v1alpha1.ExecutionPolicy, conditions ...metav1.Condition) step {
		return boundTo(&v1alpha1.AtprotoRepo{
			Spec: v1alpha1.AtprotoRepoSpec{Access: wanted, Execution: execution}, Status: v1alpha1.AtprotoRepoStatus{Access: granted, Conditions: conditions},
		})
	}
	recordShows := func(phase v1alpha1.ContractPhase) step {
		return stored(func(s *v1alpha1.EphemeralInfraStatus) {
			s.Contracts = []v1alpha1.ContractStatus{{Name: "vm", Phase: phase}}
		})
	}
	const read, write = v1alpha1.AccessRead, v1alpha1.AccessReadWrite
	var (
		fresh      = infra(v1alpha1.ContractRequested, "")
		requested  = then(fresh, reconciled)
		running    = then(requested, userDataDone)
		onChange   = then(infra(v1alpha1.ContractRequested, v1alpha1.ReplaceOnChange), reconciled)
		upgrading  = then(onChange, userDataDone, image("unknown"), reconciled)
		stopping   = then(running, contractEdited(func(c *v1alpha1.Contract) { c.PowerState = v1alpha1.PowerStopped }), reconciled)
		denied     = then(fresh, refuse(v1alpha1.ReasonDenied), reconciled)
		observer   = repo(write, write, "", condition(v1alpha1.ConditionExecutor, no, v1alpha1.ReasonOtherExecutor, ""))
		checkAdded = edited(func(o *v1alpha1.Infra) {
			o.Spec.Checks = []v1alpha1.Check{{Contract: "vm", TCPSocket: &v1alpha1.TCPSocketCheck{Port: 80}}}
		})
		// When the storage layer applies an edited record to the object, it increments the object's
		// generation.
		recordEdited = func(w *world) {
			w.deployment().Spec.Contracts[0].Image = "other"
			w.object.(*v1alpha1.Infra).Generation++
		}
	)
	return []state{
		{name: "just created", history: fresh, want: inProgress, cause: "no controller"},
		{name: "staged", history: then(infra(v1alpha1.ContractStaged, ""), reconciled), want: current},
		{name: "requested before the first reconcile", history: then(infra(v1alpha1.ContractStaged, ""), setState(v1alpha1.ContractRequested)), want: inProgress},
		{name: "requested", history: requested, want: inProgress, cause: "no requester has claimed the contract", obstacle: "NoHost"},
		{name: "Secret missing", history: then(requested, secretMissing), want: inProgress, cause: "as soon as its Secret can be read", obstacle: "SecretMissing"},
		{name: "user data runs", history: then(requested, userDataRuns, after(9*time.Minute), reconciled), want: inProgress, cause: "user data", ready: yes, obstacle: "none"},
		{name: "user data keeps running", history: then(requested, userDataRuns, after(10*time.Minute), reconciled), want: current},
		{name: "user data finished", history: running, want: current, ready: yes, column: "Deployed"},
		{name: "user data failed", history: then(requested, userDataFailed), want: failed, cause: "exit code 3", ready: no, column: "Deployed,UserDataFailed"},
		{name: "user data failed and was corrected", history: then(onChange, userDataFailed, image("other"), reconciled), want: inProgress, ready: no, configured: "absent"},
		{name: "just edited", history: then(running, image("other")), want: inProgress},
		{name: "just edited in the record", history: then(onChange, userDataFailed, recordEdited), want: inProgress},
		{name: "edited without replace", history: then(running, image("other"), reconciled), want: failed, cause: "OnChange", ready: no, configured: "absent", column: "Deployed,Changed"},
		{name: "edit without replace rolled back", history: then(running, image("other"), reconciled, image("debian"), reconciledOnce), want: current},
		{name: "replacement requested", history: upgrading, want: inProgress, cause: "new guest", ready: no, configured: "absent", obstacle: "NoHost"},
		{name: "replacement runs its user data", history: then(upgrading, userDataRuns), want: inProgress},
		{name: "replaced", history: then(upgrading, userDataDone), want: current, ready: yes, configured: "True"},
		{name: "replacement failed", history: then(upgrading, noImage), want: failed, cause: "it has no image", ready: no, configured: "absent", column: "Deployed,ReplacementFailed"},
		{name: "replacement's user data failed", history: then(upgrading, userDataFailed), want: failed, cause: "exit code 3", ready: no, configured: "False"},
		{name: "failed replacement just rolled back", history: then(upgrading, noImage, image("debian")), want: inProgress},
		{name: "failed replacement rolled back", history: then(upgrading, noImage, image("debian"), reconciledOnce), want: current},
		{name: "failed replacement corrected", history: then(upgrading, noImage, image("other"), reconciledOnce), want: inProgress},
		{name: "failed", history: then(requested, noImage), want: failed, cause: "it has no image"},
		{name: "failed and corrected without replace", history: then(requested, noImage, image("other"), reconciled), want: failed, cause: "stage and request"},
		{name: "failed and staged", history: then(requested, noImage, setState(v1alpha1.ContractStaged), reconciled), want: current},
		{name: "failed and released", history: then(requested, noImage, setState(v1alpha1.ContractReleased), reconciled), want: current},
		{name: "failed and retried", history: then(onChange, noImage), want: inProgress, cause: "it has no image"},
		{name: "guest ended by itself", history: then(running, finished(v1alpha1.ComputeReleased, "powered off")), want: failed, cause: "powered off"},
		{name: "releasing", history: then(running, setState(v1alpha1.ContractReleased), reconciled), want: inProgress},
		{name: "released", history: then(running, setState(v1alpha1.ContractReleased), reconciled, finished(v1alpha1.ComputeReleased, "")), want: current},
		{name: "stopping", history: stopping, want: inProgress},
		{name: "stopped on request", history: then(stopping, powerApplied), want: current},
		{name: "powered off", history: then(running, poweredOff), want: failed, cause: "powered itself off"},
		{name: "powered off and restarted", history: then(running, poweredOff, contractEdited(func(c *v1alpha1.Contract) { c.RestartToken = "1" }), reconciledOnce), want: inProgress},
		{name: "unreachable", history: then(running, unreachable), want: inProgress, cause: "does not answer", obstacle: "GuestUnreachable"},
		{name: "check does not pass", history: then(running, checkAdded, reconciled), want: inProgress, obstacle: "CheckFailed"},
		{name: "check awaits the user data", history: then(requested, userDataRuns, checkAdded, reconciled), want: inProgress, obstacle: "none"},
		{name: "emergency mode", history: then(running, emergency), want: failed, cause: "emergency mode"},
		{name: "unsupported kind", history: then(fresh, contractEdited(func(c *v1alpha1.Contract) { c.ComputeKind = "worker" }), reconciled), want: failed, cause: "computeKind"},
		{name: "denied", history: denied, want: failed, cause: "not this one"},
		{name: "denied and corrected", history: then(denied, refuse(""), image("other"), reconciledOnce), want: inProgress},
		{name: "over quota", history: then(fresh, refuse(v1alpha1.ReasonQuotaExceeded), reconciled), want: inProgress, cause: "not this one"},
		{name: "AtprotoRepo missing", history: then(boundTo(nil), reconciled), want: inProgress, cause: "no AtprotoRepo"},
		{name: "AtprotoRepo connecting", history: then(repo(write, read, ""), reconciled), want: inProgress},
		{name: "AtprotoRepo read-only", history: then(repo(read, read, ""), reconciled), want: failed, cause: "not writable"},
		{name: "ObserveOnly", history: then(repo(write, write, v1alpha1.ExecutionObserveOnly), reconciled), want: failed, cause: "ObserveOnly"},
		{name: "other executor has not started", history: then(observer, reconciled), want: inProgress, cause: "another installation"},
		{name: "other executor has deployed", history: then(observer, recordShows(v1alpha1.ContractPhaseDeployed), reconciled), want: current},
		{name: "other executor has failed", history: then(observer, recordShows(v1alpha1.ContractPhaseFailed), reconciled), want: failed},
		{name: "on hold for an unknown guest", history: then(fresh, recordShows(v1alpha1.ContractPhaseDeployed), reconciled), want: failed, cause: "does not manage"},
		{name: "on hold after a rollback", history: then(running, storedCondition(condition(v1alpha1.ConditionOnHold, yes, v1alpha1.ReasonRepositoryRolledBack, "rolled back")), reconciled), want: failed, cause: "rolled back"},
		{name: "invalid record", history: then(running, storedCondition(condition(v1alpha1.ConditionRecordValid, no, v1alpha1.ReasonInvalidRecord, "bad field")), reconciled), want: failed, cause: "bad field"},
		{name: "ended in the record", history: then(fresh, storedCondition(condition(v1alpha1.ConditionRecordEnded, yes, v1alpha1.ReasonRecordEnded, "has ended")), reconciled), want: failed, cause: "has ended"},
		{name: "being deleted", history: then(requested, userDataFailed, deleted, reconciled), want: terminating},
	}
}

func jobStates() []state {
	job := func(end v1alpha1.EndWhen) step {
		return created(&v1alpha1.EphemeralInfra{Spec: v1alpha1.EphemeralInfraSpec{
			InfraSpec: spec(v1alpha1.ContractRequested, ""), EndWhen: end, TTLSecondsAfterFinished: new(int32(3600)),
		}})
	}
	staged := then(job(""), contractEdited(func(c *v1alpha1.Contract) { c.State = v1alpha1.ContractStaged }), reconciled)
	sandbox := then(job(""), edited(func(o *v1alpha1.EphemeralInfra) {
		metav1.SetMetaDataAnnotation(&o.ObjectMeta, model.AnnotationSandbox, "true")
	}))
	running := then(reconciled, userDataRuns)
	completed := finished(v1alpha1.ComputeReleased, "the guest powered itself off")
	expired := func(w *world) {
		stored(func(s *v1alpha1.EphemeralInfraStatus) { s.ExpiresAt = new(metav1.NewTime(w.clock.Now())) })(w)
		reconciled(w)
	}
	return []state{
		{name: "just created", history: job(""), want: inProgress},
		{name: "running", history: then(job(""), running), want: inProgress},
		{name: "running for long", history: then(job(""), running, after(50*time.Minute), reconciled), want: inProgress, cause: "user data", ready: no},
		{name: "without user data", history: then(job(""), contractEdited(func(c *v1alpha1.Contract) { c.UserData = "" }), reconciled, userDataDone), want: current, ready: yes},
		{name: "has not powered off", history: then(job(""), reconciled, userDataDone), want: inProgress, cause: "powered off", ready: no},
		{name: "never powered off", history: then(job(""), reconciled, userDataDone, expired, completed), want: failed, cause: "must power off"},
		{name: "failed without powering off", history: then(job(""), running, userDataFailed, expired, completed), want: failed, cause: "exit code 3", column: "Ending,Failed"},
		{name: "edited while it ran", history: then(job(""), running, image("other"), reconciled, completed), want: failed, cause: "has not run"},
		{name: "guest released behind its back", history: then(job(""), running, fulfilled(func(_ *world, c *v1alpha1.ComputeContract) {
			c.Status.Attempt.ClosedReason = v1alpha1.ReasonReleased
		}), completed), want: failed, cause: "before they had powered off"},
		{name: "failed without an exit code", history: then(job(""), running, userDataFailed, completed), want: failed, cause: "exit code 3"},
		{name: "edit that needs no new guest", history: then(job(""), running, contractEdited(func(c *v1alpha1.Contract) {
			c.VMReadyTimeoutSec = new(int32(900))
		}), reconciled, completed), want: current},
		{name: "staged", history: staged, want: failed, cause: "Requested", ready: no},
		{name: "staged until its deadline", history: then(staged, expired), want: failed, cause: "never run"},
		{name: "failed and to be retried", history: then(job(""), contractEdited(func(c *v1alpha1.Contract) { c.Replace = v1alpha1.ReplaceOnFailure }), running, userDataFailed), want: inProgress},
		{name: "sandbox", history: then(sandbox, reconciled, userDataDone), want: current, ready: yes},
		{name: "sandbox at its deadline", history: then(sandbox, reconciled, userDataDone, expired, completed), want: current, column: "Ending"},
		{name: "canceled", history: then(job(""), running, contractEdited(func(c *v1alpha1.Contract) { c.State = v1alpha1.ContractReleased }), reconciled, completed), want: failed},
		{name: "failed after long", history: then(job(""), running, after(50*time.Minute), userDataFailed), want: failed, cause: "exit code 3"},
		{name: "service until its deadline", history: then(job(v1alpha1.EndDeadline), running, after(10*time.Minute), reconciled), want: current},
		{name: "completed", history: then(job(""), running, completed), want: current, ready: yes, column: "Ending,Complete"},
		{name: "completed and edited", history: then(job(""), running, completed, edited(func(o *v1alpha1.EphemeralInfra) { o.Spec.Description = "done" }), reconciled), want: current},
		{name: "completed and being deleted", history: then(job(""), running, completed, deleted, reconciledOnce), want: terminating, argo: "Healthy"},
		{name: "failed and being deleted", history: then(job(""), running, expired, deleted, reconciledOnce), want: terminating, argo: "Degraded", cause: "deadline"},
		{name: "completed before its deadline", history: then(job(v1alpha1.EndDeadline), running, completed), want: current, ready: yes},
		{name: "failed", history: then(job(""), running, finished(v1alpha1.ComputeFailed, "exit code 3")), want: failed, cause: "exit code 3", ready: no},
		{name: "ending", history: then(job(""), running, expired), want: failed, ready: no},
		{name: "deadline exceeded", history: then(job(""), running, expired, completed), want: failed, cause: "raise ttlSeconds", column: "Ending,DeadlineExceeded"},
		{name: "ended at its deadline", history: then(job(v1alpha1.EndDeadline), running, expired, completed), want: current},
		{name: "expired at first sight", history: then(job(""), storedCondition(condition(v1alpha1.ConditionExpiredAtFirstSight, yes, v1alpha1.ReasonExpired, "")), reconciled), want: failed, cause: "expired"},
	}
}

func contractStates() []state {
	fresh := created(&v1alpha1.ComputeContract{Spec: v1alpha1.ComputeContractSpec{UserData: "#!/bin/sh"}})
	started, running := then(fresh, userDataRuns), then(fresh, userDataDone)
	release := edited(func(c *v1alpha1.ComputeContract) { c.Spec.Release = true })
	keep := edited(func(c *v1alpha1.ComputeContract) { c.Spec.KeepSeconds = new(int32(60)) })
	addCheck := edited(func(c *v1alpha1.ComputeContract) {
		c.Spec.Checks = append(c.Spec.Checks, v1alpha1.Check{TCPSocket: &v1alpha1.TCPSocketCheck{Port: 80}})
	})
	checked := func(result metav1.ConditionStatus, reason string) step {
		digest := fulfilled(func(_ *world, c *v1alpha1.ComputeContract) { c.Status.ChecksDigest = compute.ChecksDigest(&c.Spec) })
		return then(running, addCheck, digest, guestReports(condition(v1alpha1.ConditionHealthy, result, reason, "the result")))
	}
	return []state{
		{name: "checks pass", history: checked(yes, v1alpha1.ReasonChecksPassed), want: current},
		{name: "checks changed", history: then(checked(yes, v1alpha1.ReasonChecksPassed), addCheck, requesterIdles), want: inProgress, cause: "have not run"},
		{name: "check fails", history: checked(no, v1alpha1.ReasonCheckFailed), want: inProgress, cause: "the result", column: "Held (unhealthy)"},
		{name: "route closed", history: then(running, guestReports(condition(v1alpha1.ConditionRoutesOpen, no, v1alpha1.ReasonPortClosed, ""))), want: current},
		{name: "just created", history: fresh, want: inProgress},
		{name: "Secret missing", history: then(fresh, secretMissing), want: inProgress, cause: "Secret"},
		{name: "user data runs", history: then(started, after(9*time.Minute), userDataRuns), want: inProgress},
		{name: "user data keeps running", history: then(started, after(10*time.Minute), userDataRuns), want: current},
		{name: "user data finished", history: running, want: current},
		{name: "user data failed", history: then(fresh, userDataFailed), want: failed, cause: "exit code 3", column: "Held (user data failed)"},
		{name: "just edited", history: then(running, keep), want: inProgress},
		{name: "edited", history: then(running, keep, requesterIdles), want: current},
		{name: "unreachable", history: then(running, unreachable), want: inProgress, cause: "does not answer"},
		{name: "emergency mode", history: then(running, emergency), want: failed, cause: "emergency mode"},
		{name: "powered off", history: then(running, poweredOff), want: failed},
		{name: "stopped on request", history: then(running, edited(func(c *v1alpha1.ComputeContract) { c.Spec.PowerState = v1alpha1.PowerStopped }), powerApplied), want: current},
		{name: "releasing", history: then(running, release, requesterIdles), want: inProgress},
		{name: "released", history: then(running, finished(v1alpha1.ComputeReleased, "")), want: current},
		{name: "released and edited", history: then(running, finished(v1alpha1.ComputeReleased, ""), release), want: current},
		{name: "failed", history: then(fresh, noImage), want: failed, cause: "it has no image"},
		{name: "failed and edited", history: then(fresh, noImage, release), want: failed, cause: "it has no image"},
		{name: "being deleted", history: then(running, deleted), want: terminating},
	}
}

func managedStates() []state {
	fresh := created(&hosting.ManagedDeployment{})
	guest := func(phase hosting.GuestPhase) hosting.GuestStatus { return hosting.GuestStatus{Phase: phase} }
	running := then(fresh, hosted(nil, guest(hosting.GuestRunning)))
	edit := edited(func(d *hosting.ManagedDeployment) { d.Spec.RestartToken = "1" })
	stop := edited(func(d *hosting.ManagedDeployment) { d.Spec.PowerState = hosting.PowerStopped })
	suspend := edited(func(d *hosting.ManagedDeployment) { d.Spec.Suspension = &hosting.Suspension{Reason: "unpaid"} })
	unknownImage := provider.Refuse(provider.CodeImageUnknown, nil)
	return []state{
		{name: "just created", history: fresh, want: inProgress},
		{name: "starting", history: then(fresh, hosted(nil, guest(hosting.GuestStarting))), want: inProgress},
		{name: "running", history: running, want: current},
		{name: "just edited", history: then(running, edit), want: inProgress},
		{name: "unknown image", history: then(fresh, hosted(unknownImage)), want: failed, cause: "no such image"},
		{name: "unknown image just corrected", history: then(fresh, hosted(unknownImage), edit), want: inProgress},
		// status.observedGeneration is the last generation that was applied. In this case it is
		// lower than metadata.generation, so kstatus reports InProgress without reading the
		// conditions.
		{name: "edit refused", history: then(running, edit, hosted(unknownImage, guest(hosting.GuestRunning))), want: inProgress, argo: "Degraded", cause: "no such image"},
		{name: "image downloading", history: then(fresh, hosted(provider.Refuse(provider.CodeImageDownloading, nil))), want: inProgress, cause: "preparing"},
		{name: "paused before it ran", history: then(fresh, edited(func(d *hosting.ManagedDeployment) { d.Spec.Paused = true }), hosted(nil)), want: failed, cause: "spec.paused"},
		{name: "stopping", history: then(running, stop, hosted(nil, guest(hosting.GuestRunning))), want: inProgress},
		{name: "stopped on request", history: then(running, stop, hosted(nil, guest(hosting.GuestStopped))), want: current},
		{name: "suspended", history: then(running, suspend, hosted(nil, guest(hosting.GuestStopped))), want: current},
		{name: "powered off", history: then(running, hosted(nil, hosting.GuestStatus{Phase: hosting.GuestStopped, Reason: provider.ReasonPoweredOff})), want: failed, cause: "restartToken"},
		{name: "ended", history: then(running, hosted(nil, guest(hosting.GuestEnded))), want: current},
		{name: "task failed", history: then(running, hosted(nil, hosting.GuestStatus{Phase: hosting.GuestEnded, ExitCode: new(int32(3))})), want: failed},
		{name: "being deleted", history: then(running, deleted), want: terminating},
	}
}

func otherStates() []state {
	ready := reports(condition("Ready", yes, v1alpha1.ReasonServing, ""))
	notReady := func(reason string) step { return reports(condition("Ready", no, reason, "the cause")) }
	because := func(readyReason, kind, reason string) step {
		return reports(condition("Ready", no, readyReason, "see condition "+kind), condition(kind, no, reason, "the cause"))
	}
	repo, offer := created(&v1alpha1.AtprotoRepo{}), created(&hosting.ComputeOffer{})
	states := []state{
		{name: "TenantQuota", history: created(&hosting.TenantQuota{}), want: current},
		{name: "AtprotoRepo unreachable", history: then(repo, because("NotReachable", v1alpha1.ConditionReachable, "Unavailable")), want: inProgress, cause: "the cause"},
		{name: "AtprotoRepo with a wrong password", history: then(repo, because("NotAuthorized", v1alpha1.ConditionAuthorized, "Refused")), want: inProgress, cause: "the cause"},
		{name: "AtprotoRepo without credentials", history: then(repo, because("NotAuthorized", v1alpha1.ConditionAuthorized, "NoCredentials")), want: failed, cause: "the cause"},
		{name: "AtprotoRepo without swap", history: then(repo, because("SwapNotSupported", v1alpha1.ConditionSwapSupported, "Ignored")), want: failed, cause: "the cause"},
		{name: "AtprotoRepo just corrected", history: then(repo, notReady("NotApplied"), edited(func(r *v1alpha1.AtprotoRepo) { r.Spec.Access = v1alpha1.AccessNone })), want: inProgress},
		{name: "ComputeOffer without an account", history: then(offer, notReady("NoAccount")), want: inProgress, cause: "the cause"},
		{name: "ComputeOffer without a provider", history: then(offer, notReady("NoProvider")), want: failed, cause: "the cause"},
		{name: "ComputeOffer needs recovery", history: then(offer, reports(condition("Ready", yes, "Published", ""), condition(hosting.ConditionRecoveryNeeded, yes, "UnknownClaimant", "the cause"))), want: failed, cause: "the cause"},
	}
	collections := map[string]step{"InfraCollection": created(&v1alpha1.InfraCollection{}), "EphemeralInfraCollection": created(&v1alpha1.EphemeralInfraCollection{})}
	for kind, fresh := range collections {
		states = append(states,
			state{name: kind + " without its AtprotoRepo", history: then(fresh, notReady(v1alpha1.ReasonRepoNotFound)), want: inProgress, cause: "the cause"},
			state{name: kind + " duplicated", history: then(fresh, notReady(v1alpha1.ReasonAlreadyCollected)), want: failed, cause: "the cause"})
	}
	collections["AtprotoRepo"], collections["ComputeOffer"] = repo, offer
	for kind, fresh := range collections {
		states = append(states,
			state{name: kind + " just created", history: fresh, want: inProgress},
			state{name: kind + " ready", history: then(fresh, ready), want: current},
			state{name: kind + " being deleted", history: then(fresh, ready, deleted), want: terminating})
	}
	return states
}
