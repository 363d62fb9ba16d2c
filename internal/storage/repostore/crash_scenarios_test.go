package repostore

import "context"

// is returns a check for an object and its record. Both must have the given text,
// and the object must have the given labels.
func is(text string, labels ...string) func(*widget, map[string]any) bool {
	return func(obj *widget, record map[string]any) bool {
		return obj != nil && record != nil && obj.Spec.Text == text && record["text"] == text && hasLabels(obj, labels...)
	}
}

// lacks returns a check that the object and the record both have the text, and that the object
// lacks the label.
func lacks(text, label string) func(*widget, map[string]any) bool {
	return func(obj *widget, record map[string]any) bool { return is(text)(obj, record) && !hasLabels(obj, label) }
}

func absentEverywhere(obj *widget, record map[string]any) bool { return obj == nil && record == nil }

func change(f func(*widget) error) func(context.Context, *replica, string) error {
	return func(ctx context.Context, r *replica, name string) error {
		_, err := r.update(ctx, name, "", f)
		return err
	}
}

func erase(ctx context.Context, r *replica, name string) error { return r.delete(ctx, name) }

func nothingBefore(context.Context, *replica, string) error { return nil }

// crashScenarios are the operations of the crash matrix.
var crashScenarios = map[string]crashScenario{
	"create": {before: nothingBefore, act: crashCreate, applied: is("created", "created"), notApplied: absentEverywhere},
	"update": {
		before: crashCreate, act: change(public("updated", "updated")),
		applied: is("updated", "created", "updated"), notApplied: lacks("created", "updated"),
	},
	"update after a foreign edit": {
		before: inOrder(crashCreate, foreignPut("foreign")), act: change(func(w *widget) error {
			setItem(w, "updated")
			setLabel(w, "updated")
			return nil
		}),
		applied: func(obj *widget, record map[string]any) bool {
			return is("foreign", "created", "updated")(obj, record) && obj.Spec.Items["updated"] != ""
		},
		notApplied: func(obj *widget, record map[string]any) bool {
			return lacks("foreign", "updated")(obj, record) && obj.Spec.Items["updated"] == ""
		},
	},
	"private update": {
		before: crashCreate, act: change(func(w *widget) error { setLabel(w, "private"); return nil }),
		applied: is("created", "created", "private"), notApplied: lacks("created", "private"),
	},
	"status": {
		before: inOrder(crashCreate, change(func(w *widget) error { w.Status.Phase = "Held"; return nil })),
		act: func(ctx context.Context, r *replica, name string) error {
			return r.store.publishOne(ctx, r.ref(name), false)
		},
		applied: func(obj *widget, record map[string]any) bool {
			return is("created", "created")(obj, record) && obj.Status.Phase == "Held" && record["status"] != nil
		},
		notApplied: func(obj *widget, record map[string]any) bool {
			return is("created", "created")(obj, record) && obj.Status.Phase == "Held" && record["status"] == nil
		},
	},
	"delete": {before: crashCreate, act: erase, applied: absentEverywhere, notApplied: is("created", "created")},
	"delete after a foreign edit": {
		before: inOrder(crashCreate, foreignPut("foreign")), act: erase,
		applied: absentEverywhere, notApplied: is("foreign", "created"),
	},
	"retain": {
		before: inOrder(crashCreate, change(func(w *widget) error { w.Spec.Record.Retain = true; return nil })), act: erase,
		applied:    func(obj *widget, record map[string]any) bool { return obj == nil && record != nil },
		notApplied: is("created", "created"),
	},
	"taking over what was retained": {
		before: inOrder(crashCreate, change(func(w *widget) error { w.Spec.Record.Retain = true; return nil }), erase),
		act: func(ctx context.Context, r *replica, name string) error {
			obj := aWidget(name, "taken")
			obj.Spec.Record = widgetBinding{Repo: testRepo, Retain: true}
			_, err := r.create(ctx, obj)
			return err
		},
		applied:    is("taken"),
		notApplied: func(obj *widget, record map[string]any) bool { return obj == nil && record["text"] == "created" },
	},
	"unbind": {
		before: crashCreate, act: change(unbind),
		applied: func(obj *widget, record map[string]any) bool {
			return is("created", "created")(obj, record) && obj.Status.Record == nil
		},
		notApplied: func(obj *widget, record map[string]any) bool {
			return is("created", "created")(obj, record) && obj.Status.Record != nil
		},
	},
	"hide": {
		before: crashCreate, act: change(func(w *widget) error { w.Spec.Record = widgetBinding{Private: true}; return nil }),
		applied: func(obj *widget, record map[string]any) bool {
			return obj != nil && obj.Status.Record == nil && record == nil
		},
		notApplied: is("created", "created"),
	},
	// In these scenarios, a first process crashes and leaves a write intent in etcd. A second
	// process then crashes while it resolves that intent.
	"settling of a create that landed": {
		before: interruptedAt("create.before-view", crashCreate), act: sweepOnce, late: true, applied: is("created", "created"),
	},
	"settling of a create that did not land": {
		before: interruptedAt("create.before-put", crashCreate), act: sweepOnce, late: true, applied: absentEverywhere,
	},
	"settling of an update that landed": {
		before: inOrder(crashCreate, interruptedAt("update.before-view", change(public("updated", "updated")))), act: sweepOnce, late: true,
		applied: is("updated", "created", "updated"),
	},
	"settling of an update that did not land": {
		before: inOrder(crashCreate, interruptedAt("update.before-put", change(public("updated", "updated")))), act: sweepOnce, late: true,
		applied: lacks("created", "updated"),
	},
	"settling of a delete that landed": {
		before: inOrder(crashCreate, interruptedAt("delete.before-view", erase)), act: sweepOnce, late: true, applied: absentEverywhere,
	},
	"settling of a delete that did not land": {
		before: inOrder(crashCreate, interruptedAt("delete.before-delete", erase)), act: sweepOnce, late: true, applied: is("created", "created"),
	},
	// In these scenarios, a process has crashed and left a write intent in etcd. An update of a
	// label must proceed anyway, whether or not the crashed process committed its record.
	"private update under an update that landed": {
		before: inOrder(crashCreate, interruptedAt("update.before-view", change(public("updated", "updated")))), late: true,
		act:     change(func(w *widget) error { setLabel(w, "private"); return nil }),
		applied: is("updated", "created", "private"), notApplied: is("updated", "created", "updated"),
	},
	"private update under an update that did not land": {
		before: inOrder(crashCreate, interruptedAt("update.before-put", change(public("updated", "updated")))), late: true,
		act:     change(func(w *widget) error { setLabel(w, "private"); return nil }),
		applied: is("created", "created", "private"), notApplied: lacks("created", "private"),
	},
	// If an ingest is interrupted, the next ingest completes its work. These operations therefore
	// always take effect.
	"ingest of a creation": {before: foreignPut("foreign"), act: listOnce, applied: is("foreign")},
	"ingest of an edit":    {before: inOrder(crashCreate, foreignPut("foreign")), act: listOnce, applied: is("foreign", "created")},
	"ingest of a deletion": {before: inOrder(crashCreate, foreignDelete), act: listOnce, applied: absentEverywhere},
	"ingest of a re-creation": {
		before: inOrder(crashCreate, foreignDelete, listOnce, foreignPut("again")), act: listOnce, applied: is("again"),
	},
}
