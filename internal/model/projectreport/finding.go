package projectreport

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Cause says why a project or one of its services does not work.
type Cause string

// These causes concern a service.
const (
	Stopped              Cause = "Stopped"
	MigrationFailed      Cause = "MigrationFailed"
	MigrationInterrupted Cause = "MigrationInterrupted"
	MigrationRuns        Cause = "MigrationRuns"
	ContainerMissing     Cause = "ContainerMissing"
	NetworkLost          Cause = "NetworkLost"
	Exited               Cause = "Exited"
	Finished             Cause = "Finished"
	Restarting           Cause = "Restarting"
	CrashLoop            Cause = "CrashLoop"
	Crashed              Cause = "Crashed"
	Restarted            Cause = "Restarted"
	NotStarted           Cause = "NotStarted"
	NotRunning           Cause = "NotRunning"
	Unhealthy            Cause = "Unhealthy"
	NotHealthyYet        Cause = "NotHealthyYet"
	ConditionUnmet       Cause = "ConditionUnmet"
)

// These causes concern the whole project.
const (
	PortSilent    Cause = "PortSilent"
	SecretMissing Cause = "SecretMissing"
	RunnerDown    Cause = "RunnerDown"
	DockerDown    Cause = "DockerDown"
	NotApplied    Cause = "NotApplied"
	Starting      Cause = "Starting"
	FilesMissing  Cause = "FilesMissing"
	DataMissing   Cause = "DataMissing"
	// BackupLacksData replaces DataMissing in a guest that has restored an older backup.
	BackupLacksData Cause = "BackupLacksData"
	Unknown         Cause = "Unknown"
)

// In a sentence, NAME, OTHER and NUMBER stand for the fields of a Finding.
var sentences = map[Cause]string{
	Stopped:              "the service NAME has stopped on request; a deploy starts it again",
	MigrationFailed:      "the service NAME has exited with code NUMBER, and only a deploy runs it again",
	MigrationInterrupted: "the service NAME was interrupted, and only a deploy runs it again",
	MigrationRuns:        "the service NAME is still running",
	ContainerMissing:     "the service NAME lacks NUMBER of its containers",
	NetworkLost:          "the service NAME has lost its network, because the service OTHER has restarted",
	Exited:               "the service NAME has exited with code NUMBER",
	Finished:             `the service NAME has stopped; if it is a one-shot, give it restart: "no" and no ports`,
	Restarting:           "the service NAME keeps restarting, last with exit code NUMBER",
	CrashLoop:            "the service NAME keeps crashing some time after each start, last with exit code NUMBER",
	Crashed:              "the service NAME has crashed with exit code NUMBER",
	Restarted:            "the service NAME has just restarted",
	NotStarted:           "the service NAME has not started",
	NotRunning:           "the service NAME is paused or is being removed",
	Unhealthy:            "the service NAME is unhealthy",
	NotHealthyYet:        "the service NAME is not healthy yet",
	ConditionUnmet:       "the service NAME does not meet the condition in depends_on of OTHER; it must run, and service_healthy requires a healthcheck",
	PortSilent:           "port NUMBER, to which a route leads, does not answer as it did before the update",
	SecretMissing:        "the guest lacks the project's Secret",
	RunnerDown:           "infra-compose.service is not running in the guest",
	DockerDown:           "docker.service is not running in the guest",
	NotApplied:           "the guest cannot get the images or create the containers of the deployed project",
	Starting:             "the project is being started or updated",
	FilesMissing:         "a mount or the project's state in /srv/compose is missing",
	DataMissing:          "no service starts until a deploy has finished sending the project's data; if it was interrupted, repeat it",
	BackupLacksData:      "the restored backup was taken before a deploy had sent the project's data; undo the restore with the command move --abort, and restore a later backup",
	Unknown:              "the state of the project is unknown",
}

// Finding is one reason why a project does not work.
type Finding struct {
	Cause   Cause  `json:"cause"`
	Service string `json:"service,omitempty"`
	// Other is a second service or the host of a route, and Number is an exit code, a count or a port. The cause says which apply.
	Other  string `json:"other,omitempty"`
	Number int    `json:"number,omitempty"`
	// Status is the HTTP status of a route, or 0 without a response.
	Status int `json:"status,omitempty"`
}

func (f Finding) String() string {
	fields := strings.NewReplacer("NAME", Names(f.Service), "OTHER", Names(f.Other), "NUMBER", strconv.Itoa(f.Number))
	sentence := cmp.Or(sentences[f.Cause], sentences[Unknown])
	if f.Status != 0 {
		sentence += fmt.Sprintf(" (status %d for OTHER)", f.Status)
	}
	return fields.Replace(sentence)
}

// maxShown limits the items of a list in a message.
const maxShown = 5

// Findings lists the most serious finding first.
type Findings []Finding

func (list Findings) String() string { return join(list, Finding.String, ", and ") }

// Only reports whether there are findings, and all of them have one cause.
func (list Findings) Only(cause Cause) bool {
	return len(list) > 0 && !slices.ContainsFunc(list, func(f Finding) bool { return f.Cause != cause })
}

// Names lists the names of services. It replaces any text that is not such a name.
func Names(services ...string) string {
	invalid := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.In(r, unicode.Letter, unicode.Digit) && !strings.ContainsRune("._-", r)
	}
	return join(services, func(name string) string {
		if strings.ContainsFunc(name, invalid) {
			return "(invalid name)"
		}
		return fmt.Sprintf("%.63s", name)
	}, ", ")
}

func join[T any](items []T, describe func(T) string, separator string) string {
	var parts []string
	for _, item := range items[:min(len(items), maxShown)] {
		parts = append(parts, describe(item))
	}
	if len(items) > maxShown {
		parts = append(parts, fmt.Sprint(len(items)-maxShown, " more"))
	}
	return strings.Join(parts, separator)
}
