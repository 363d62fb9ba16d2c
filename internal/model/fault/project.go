package fault

import "time"

// The check controller sets these conditions from the report of a Compose project. Each is absent if there is nothing to say.
const (
	// ConditionProjectUpdated is Unknown while an update is watched, and False if it has failed that watch.
	ConditionProjectUpdated = "ProjectUpdated"
	// ConditionImagesCurrent is False if a registry has newer images, and Unknown if the last pull has failed.
	ConditionImagesCurrent = "ImagesCurrent"
	// ConditionRestartRequired is True if an update of the guest's system waits for a restart. It is also its own reason.
	ConditionRestartRequired = "RestartRequired"
)

// These are their reasons.
const (
	ReasonUpdateUnconfirmed = "UpdateUnconfirmed"
	ReasonUpdateRolledBack  = "UpdateRolledBack"
	ReasonUpdateFailed      = "UpdateFailed"
	ReasonRollbackFailed    = "RollbackFailed"
	ReasonPullFailed        = "PullFailed"
	ReasonNewerImages       = "NewerImages"
	ReasonImagesSkipped     = "ImagesSkipped"
)

// WatchPatience is how long an update that has not passed its watch is only a note.
const WatchPatience = time.Hour

var projectRules = []Rule{{
	When: When{Condition: ConditionProjectUpdated, Status: isFalse, Reason: ReasonUpdateRolledBack}, Owner: check,
	Group: ConditionProjectUpdated, Problem: Problem{
		Severity: Warning, Command: "exec NAME -- journalctl -u infra-compose -n 200",
		Remedy: "The warning ends with the next update that works, or when you deploy the project from its directory. Read the logs of the failed update",
	},
}, {
	When: When{Condition: ConditionProjectUpdated, Status: isFalse, Reason: ReasonUpdateFailed}, Owner: check,
	Group: ConditionProjectUpdated, Problem: Problem{
		Severity: Critical, Remedy: "Read the logs, and deploy a correction", Command: "compose NAME logs --tail 50",
	},
}, {
	When: When{Condition: ConditionProjectUpdated, Status: isFalse}, Owner: check,
	Group: ConditionProjectUpdated, Problem: Problem{
		Severity: Critical, Names: ReasonRollbackFailed, Command: "compose NAME logs --tail 50",
		Remedy: "Read the logs. Then deploy a correction, or use `kubectl infra restore` with the backup from before the update, which discards all later writes",
	},
}, {
	When: When{Condition: ConditionProjectUpdated, Status: isUnknown}, Owner: check,
	Group: ConditionProjectUpdated, Problem: Problem{
		After: WatchPatience, Severity: Warning, Names: ReasonUpdateUnconfirmed, Command: "deploy NAME --resume",
		Remedy: "Unless the command that began the update still runs, finish the update",
	},
}, {
	When: When{Condition: ConditionImagesCurrent, Status: isUnknown}, Owner: check,
	Group: ConditionImagesCurrent, Problem: Problem{
		Severity: Warning, Names: ReasonPullFailed, Remedy: "Pull again, which shows the cause", Command: "deploy NAME --unattended",
	},
}}
