package filetree

import (
	"encoding/binary"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// These are the extended attributes in which Linux stores access control lists (ACLs).
const accessACL, defaultACL = "system.posix_acl_access", "system.posix_acl_default"

// applyACL notes an ACL in the format of Linux. In the mode of such a file, the group's bits are the ACL's mask, which can
// allow more than the group has.
func (f *File) applyACL(list []byte) {
	const headerSize, entrySize, owningGroup = 4, 8, 0x04
	f.ACL = true
	for entry := range slices.Chunk(list[min(len(list), headerSize):], entrySize) {
		if len(entry) == entrySize && binary.LittleEndian.Uint16(entry) == owningGroup {
			f.limitGroup(fs.FileMode(entry[2]))
		}
	}
}

func (f *File) limitGroup(permissions fs.FileMode) { f.Mode &^= (^permissions & 0o7) << 3 }

var owningGroupEntry = regexp.MustCompile(`(?:^|[,\n])group::([rwx-]{3})`)

// applyArchivedACL notes the ACLs that tar has stored with --acls or --xattrs.
func (f *File) applyArchivedACL(records map[string]string) {
	if list, found := records["SCHILY.xattr."+accessACL]; found {
		f.applyACL([]byte(list))
	}
	text := records["SCHILY.acl.access"]
	if group := owningGroupEntry.FindStringSubmatch(text); group != nil && strings.Contains(text, "mask::") {
		var permissions fs.FileMode
		for i, letter := range group[1] {
			if letter != '-' {
				permissions |= 0o4 >> i
			}
		}
		f.ACL = true
		f.limitGroup(permissions)
	}
	f.ACL = f.ACL || records["SCHILY.acl.default"] != "" || records["SCHILY.xattr."+defaultACL] != ""
}
