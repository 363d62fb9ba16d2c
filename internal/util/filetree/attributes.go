package filetree

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Attribute is an extended attribute.
type Attribute struct{ Name, Value string }

// These are the extended attributes in which Linux stores access control lists (ACLs).
const accessACL, defaultACL = "system.posix_acl_access", "system.posix_acl_default"

// IsACL reports whether an attribute is an access control list.
func (a Attribute) IsACL() bool { return a.Name == accessACL || a.Name == defaultACL }

// isKept reports whether a tree keeps the attribute with a name. Other attributes belong to the security policy of one system.
func isKept(name string) bool {
	return strings.HasPrefix(name, "user.") || Attribute{Name: name}.IsACL()
}

// setAttributes adds the attributes that a tree keeps.
func (f *File) setAttributes(values map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if isKept(name) {
			f.Attributes = append(f.Attributes, Attribute{name, values[name]})
		}
	}
	for _, e := range decodeACL(values[accessACL]) {
		if e.Tag == aclOwningGroup {
			f.Mode &^= fs.FileMode(^e.Permissions&0o7) << 3
		}
	}
}

// HasOwnersUpTo reports whether no user and no group of a file or of its ACLs is above a limit.
func (f *File) HasOwnersUpTo(limit int) bool {
	isAbove := func(e aclEntry) bool { return (e.Tag == aclUser || e.Tag == aclGroup) && int64(e.ID) > int64(limit) }
	namesOthers := func(a Attribute) bool { return a.IsACL() && slices.ContainsFunc(decodeACL(a.Value), isAbove) }
	return min(f.UID, f.GID) >= 0 && max(f.UID, f.GID) <= limit && !slices.ContainsFunc(f.Attributes, namesOthers)
}

// aclEntry is an entry of an ACL in the format of Linux, in which the entries follow aclHeader.
type aclEntry struct {
	Tag, Permissions uint16
	ID               uint32
}

const aclHeader = "\x02\x00\x00\x00"

// These are the tags, in the order that Linux requires.
const (
	aclOwner uint16 = 1 << iota
	aclUser
	aclOwningGroup
	aclGroup
	aclMask
	aclOther
)

func decodeACL(value string) []aclEntry {
	content := []byte(strings.TrimPrefix(value, aclHeader))
	entries := make([]aclEntry, len(content)/binary.Size(aclEntry{}))
	_, _ = binary.Decode(content, binary.LittleEndian, entries) // The content is long enough.
	return entries
}

// attributeNames undoes the escapes of GNU tar.
var attributeNames = strings.NewReplacer("%3D", "=", "%25", "%")

// archivedAttributes returns the attributes that tar has stored with --xattrs, and the ACLs that it has stored as text with --acls.
func archivedAttributes(records map[string]string) (map[string]string, error) {
	values := map[string]string{}
	for key, value := range records {
		if name, found := strings.CutPrefix(key, "SCHILY.xattr."); found {
			values[attributeNames.Replace(name)] = value
		}
	}
	for name, text := range map[string]string{accessACL: records["SCHILY.acl.access"], defaultACL: records["SCHILY.acl.default"]} {
		repeatsMode := name == accessACL && !strings.Contains(text, "mask:")
		if values[name] != "" || text == "" || repeatsMode {
			continue
		}
		var err error
		if values[name], err = encodeACL(text); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// encodeACL converts an ACL from text to the format of Linux.
func encodeACL(text string) (string, error) {
	var entries []aclEntry
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == ',' }) {
		e, known := parseACLEntry(line)
		if !known {
			return "", fmt.Errorf("its ACL has the entry %.100q, which names no user or group by its number: "+
				"create the archive with --acls --xattrs --numeric-owner", line)
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b aclEntry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	value, err := binary.Append([]byte(aclHeader), binary.LittleEndian, entries)
	return string(value), err
}

var (
	unnamedTags = map[string]uint16{"user": aclOwner, "group": aclOwningGroup, "mask": aclMask, "other": aclOther}
	namedTags   = map[string]uint16{"user": aclUser, "group": aclGroup}
)

// parseACLEntry reads TAG:NAME:PERMISSIONS. The tar of BSD adds the number of the name as a fourth field.
func parseACLEntry(line string) (e aclEntry, known bool) {
	line, _, _ = strings.Cut(line, "#")
	fields := append(strings.Split(strings.TrimSpace(line), ":"), "", "", "")
	for i, letter := range "rwx" {
		if strings.ContainsRune(fields[2], letter) {
			e.Permissions |= 0o4 >> i
		}
	}
	if fields[1] == "" {
		e.Tag, e.ID = unnamedTags[fields[0]], math.MaxUint32
		return e, e.Tag != 0
	}
	id, err := strconv.ParseUint(cmp.Or(fields[3], fields[1]), 10, 32)
	e.Tag, e.ID = namedTags[fields[0]], uint32(id)
	return e, e.Tag != 0 && err == nil
}
