package console

// This file defines the messages between the server and the page. Times have the RFC 3339 format.
// The server omits an optional field if the field is empty.

// Login exchanges a single-use code for a token.
type Login struct {
	Code string `json:"code"`
}

// Session is the response to a Login.
type Session struct {
	Token string `json:"token"`
}

// Failure explains why a request has failed. The page shows it where the user acted.
type Failure struct {
	Message string `json:"message"`
	// Fields maps the JSON names of the fields of NewGuest to their errors.
	Fields map[string]string `json:"fields,omitempty"`
}

// Update is a change of the live data. The server sends one at least every 3 seconds.
type Update struct {
	// Reset means that the page must first forget its guests. The first Update of a connection has it.
	Reset bool `json:"reset,omitempty"`
	// Guests lists the new and changed rows. Removed lists the keys of the rows that are gone.
	Guests  []GuestRow `json:"guests,omitempty"`
	Removed []string   `json:"removed,omitempty"`
	// Status and Hosting replace their previous values if they are present.
	Status  *Status  `json:"status,omitempty"`
	Hosting *Hosting `json:"hosting,omitempty"`
}

// Status contains the header and the messages above the table of guests.
type Status struct {
	Context string `json:"context"`
	// Account lists the workspace's own accounts. It is empty if they are unknown.
	Account string `json:"account"`
	// Connection is "connecting" before the first list, then "live" or "stale". Unless it is "live",
	// the page marks the data as stale, disables actions, and never says that there are no guests.
	Connection string `json:"connection"`
	// Message explains why the connection is not live.
	Message string `json:"message,omitempty"`
	// Denied has a sentence for each kind that the user may not list. The table may then be incomplete.
	Denied   []string  `json:"denied,omitempty"`
	Problems []Problem `json:"problems,omitempty"`
	// Notes describes what is no problem, such as drains, kept disks and newer images.
	Notes []Problem `json:"notes,omitempty"`
	// KeptDisks has a row with an Undelete button for each kept disk.
	KeptDisks Table `json:"keptDisks"`
	// HasTerminal is false if this build lacks xterm.js.
	HasTerminal bool `json:"hasTerminal"`
}

// Problem is something that requires the user's attention.
type Problem struct {
	Key      string `json:"key"`
	Title    string `json:"title"`
	Message  string `json:"message"`
	Critical bool   `json:"critical,omitempty"`
	// Remedy states the deadline, and what to do.
	Remedy string `json:"remedy,omitempty"`
	// Guests lists the keys of the affected guests. A problem of a deployment affects all of its guests.
	Guests []string `json:"guests,omitempty"`
	// Page is the URL fragment of the screen that has the remedy. PageLabel is the text of the link to it.
	Page      string `json:"page,omitempty"`
	PageLabel string `json:"pageLabel,omitempty"`
	// Command is a command to copy. It never contains text from the message.
	Command string   `json:"command,omitempty"`
	Actions []Action `json:"actions,omitempty"`
}

// GuestRow is a row of the table of guests. By default, the page sorts the rows by Group, and then by Key.
type GuestRow struct {
	// Key is KIND/DEPLOYMENT/CONTRACT, where KIND is inf or einf. UID is the deployment's.
	Key string `json:"key"`
	UID string `json:"uid"`
	// Revision changes if the GuestDetail may have changed. The page then fetches the detail again.
	Revision string `json:"revision"`
	// Group names the deployment, and Name names the guest.
	Group string `json:"group"`
	Name  string `json:"name"`
	// Description is the deployment's description.
	Description string `json:"description,omitempty"`
	State       string `json:"state"`
	// Tone is "good", "busy", "idle" or "bad".
	Tone      string `json:"tone"`
	Message   string `json:"message,omitempty"`
	Host      string `json:"host,omitempty"`
	Size      string `json:"size,omitempty"`
	Price     string `json:"price,omitempty"`
	EndsAt    string `json:"endsAt,omitempty"`
	CreatedAt string `json:"createdAt"`
	// Links lists the routes.
	Links []Link `json:"links,omitempty"`
	// Reachable is true if the terminal, the log and Open port can work.
	Reachable bool `json:"reachable"`
	// Power is Request, Start or Stop, if one of them applies.
	Power *Action `json:"power,omitempty"`
}

// Action is a button. If the action has a Warning, an Input or a Confirm, the page opens a dialog
// first. The page then posts an ActionRequest to /api/actions/VERB.
type Action struct {
	// Verb is request, start, stop, restart, delete, undelete, open, close, backup, restore, move, abort, suspend, resume,
	// expose, unexpose, visit, share or revoke.
	Verb  string `json:"verb"`
	Label string `json:"label"`
	// Title is the dialog's title, which names the guest.
	Title string `json:"title,omitempty"`
	// Key, UID and Value are the values for the ActionRequest.
	Key   string `json:"key"`
	UID   string `json:"uid"`
	Value string `json:"value,omitempty"`
	// Command is the equivalent command.
	Command string `json:"command"`
	// Warning states the consequences.
	Warning string `json:"warning,omitempty"`
	// Input is the label of a required text field. The field's text replaces Value.
	Input string `json:"input,omitempty"`
	// Confirm is the name that the user must type, because the action ends a guest.
	Confirm string `json:"confirm,omitempty"`
	// Fields lists the dialog's other fields.
	Fields []Field `json:"fields,omitempty"`
}

// Field is a text field with its initial value, or a checkbox.
type Field struct {
	Name     string `json:"name"`
	Label    string `json:"label"`
	Value    string `json:"value,omitempty"`
	Checkbox bool   `json:"checkbox,omitempty"`
}

// ActionRequest performs an Action. The status is 409 if the object no longer has the UID.
type ActionRequest struct {
	Key   string `json:"key"`
	UID   string `json:"uid"`
	Value string `json:"value,omitempty"`
	// Confirm is the text that the user has typed.
	Confirm string `json:"confirm,omitempty"`
	// Fields contains the values of Action.Fields by name. A checkbox is "true" or "false".
	Fields map[string]string `json:"fields,omitempty"`
}

// Result describes an accepted request. An action does not wait for its effect, which the rows show.
type Result struct {
	Message  string   `json:"message"`
	Command  string   `json:"command,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// URL is the address of an opened port, or a link to a private route. Both are secrets.
	URL string `json:"url,omitempty"`
	// Key and YAML describe a new guest.
	Key  string `json:"key,omitempty"`
	YAML string `json:"yaml,omitempty"`
}

// GuestDetail is the overview of a guest.
type GuestDetail struct {
	// Progress is the current step of the request. It is empty once the guest is deployed.
	Progress string `json:"progress,omitempty"`
	// Tables contains the details, endpoints, bids, unusual conditions and share links.
	Tables []Table `json:"tables"`
	// Healthy contains the remaining conditions, which the page folds.
	Healthy Table `json:"healthy"`
	// Links lists the guest's routes and opened ports.
	Links []Link `json:"links,omitempty"`
	// Actions contains the power buttons, Open port, Expose and Delete.
	Actions []Action `json:"actions,omitempty"`
	// SSHCommand and LogCommand are the equivalents of the Terminal and Log tabs.
	SSHCommand string `json:"sshCommand"`
	LogCommand string `json:"logCommand"`
}

// Link is an address that the user has chosen. If URL is empty, the page shows only the text.
type Link struct {
	Text string `json:"text"`
	URL  string `json:"url,omitempty"`
	Note string `json:"note,omitempty"`
	// Visit is set for a private route. A click posts it, and opens the URL of the result.
	Visit   *Action  `json:"visit,omitempty"`
	Actions []Action `json:"actions,omitempty"`
}

// Usage is what a guest reports about its operating system and its resources.
type Usage struct {
	System string  `json:"system"`
	Meters []Meter `json:"meters"`
}

// Meter is the use of one resource. Percent is from 0 to 100.
type Meter struct {
	Label   string `json:"label"`
	Text    string `json:"text"`
	Percent int    `json:"percent"`
}

// Table is a finished table. If it has no rows, the page shows the text in Empty instead.
type Table struct {
	Title   string   `json:"title"`
	Columns []string `json:"columns"`
	Rows    []Row    `json:"rows,omitempty"`
	Empty   string   `json:"empty,omitempty"`
}

// Row is a row of a Table. It has one cell for each column, and the page adds a column for actions.
type Row struct {
	Key     string   `json:"key"`
	Cells   []string `json:"cells"`
	Actions []Action `json:"actions,omitempty"`
}

// Backups is the Backups tab. Each row has Restore. Actions contains Back up now and Move.
type Backups struct {
	Table    Table    `json:"table"`
	Actions  []Action `json:"actions,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Command  string   `json:"command"`
}

// Offers is the Offers screen. A row's key is the host's DID, which "Use this host" puts in NewGuest.Host.
type Offers struct {
	Table    Table    `json:"table"`
	Warnings []string `json:"warnings,omitempty"`
	Command  string   `json:"command"`
	Images   []Image  `json:"images,omitempty"`
}

// Image is an image that a host offers. Host is the host's handle if that is known.
type Image struct {
	Name string `json:"name"`
	Host string `json:"host"`
	DID  string `json:"did"`
}

// Hosting is the Hosting screen.
type Hosting struct {
	// Shown is true if the workspace has an offer. Otherwise the page hides the screen.
	Shown bool `json:"shown"`
	// Tables contains the capacity, the conditions and the guests by tenant. Their titles are unique.
	Tables []Table `json:"tables,omitempty"`
	// Message explains why the tables are incomplete.
	Message string `json:"message,omitempty"`
	Command string `json:"command"`
}

// NewGuest is the form that creates a guest. Only Name is required. Invalid fields get the status 422.
type NewGuest struct {
	Name string `json:"name"`
	// Host is a handle or a DID.
	Host  string `json:"host,omitempty"`
	Image string `json:"image,omitempty"`
	// CPU, Memory and Storage are quantities, such as 2 and 4Gi.
	CPU     string `json:"cpu,omitempty"`
	Memory  string `json:"memory,omitempty"`
	Storage string `json:"storage,omitempty"`
	// Lifetime is a duration, such as 8h or 7d. Without it, the guest stays until the user deletes it.
	Lifetime string `json:"lifetime,omitempty"`
	// Script is a shell script or a cloud-config.
	Script string `json:"script,omitempty"`
	// Data has one directory on each line. Checks has one value of `create --check` on each line.
	Data   string `json:"data,omitempty"`
	Checks string `json:"checks,omitempty"`
	// Public publishes the deployment, including the script. The host, size and addresses are always public.
	Public bool `json:"public,omitempty"`
	// DryRun validates the form at the API server, and creates nothing.
	DryRun bool `json:"dryRun,omitempty"`
}

// Control is a text message on the WebSocket of a terminal or a log.
type Control struct {
	// Type is "ack" or "resize" from the page, and "open" or "end" from the server. A terminal sends
	// "open" when its shell has started. "end" is the last message, also after a failed login.
	Type string `json:"type"`
	// Bytes is the amount of terminal output that the page has drawn since its previous "ack". The
	// server stops reading at 256 KiB of unacknowledged output. A log needs no "ack", and ends at 1 MiB.
	Bytes int `json:"bytes,omitempty"`
	// Cols and Rows are the new size, from 1 to 1000.
	Cols int `json:"cols,omitempty"`
	Rows int `json:"rows,omitempty"`
	// Message says why the stream has ended.
	Message string `json:"message,omitempty"`
	// Outage is true if the stream has ended because the API server or the guest cannot be reached.
	Outage bool `json:"outage,omitempty"`
}
