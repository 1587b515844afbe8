package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const unknownGroup = -1 // chown leaves the group as it is

// planOwners decides on the mapping, translates the settings, and shows the result. It changes nothing on the drive.
func (r *restoreRun) planOwners(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) error {
	isRoot := os.Geteuid() == 0
	if (r.People == nil && isRoot) || !hasOwners {
		return nil
	}

	owners := map[ownerID]bool{}
	// Damage must not stop a restore. The owners that this list lacks are added when their files are met.
	_ = restic.list(ctx, func(e resticEntry) {
		owners[userOf(e.UID)] = true
		owners[groupOf(e.GID)] = true
		if isRoot {
			return
		}
		if gid, twice := r.gidByPath[e.Path]; twice && gid != e.GID { // see toListedPath
			e.GID = unknownGroup
		}
		r.gidByPath[e.Path] = e.GID
		r.hasUnreadableFiles = r.hasUnreadableFiles || (e.Type == "file" && e.Mode&0o400 == 0) ||
			(e.Type == "dir" && e.Mode&0o100 == 0)
	}, snapshot.ID)

	if r.People == nil {
		return nil
	}
	local, err := readAccountIndex(ctx, r.Client)
	if err != nil {
		return err
	}

	mapping := newOwnerMapping(r.People, slices.Collect(maps.Keys(owners)), local,
		snapshot.isOfDrive(r.driveID, r.Source))
	for _, d := range r.Directories {
		if d.SharedBy != nil {
			*d.SharedBy = mapping.translate(ownerID{people.Group, *d.SharedBy})
		}
	}
	if top := r.Top; top != nil {
		top.UID = int(mapping.translate(userOf(top.UID)))
		top.GID = int(mapping.translate(groupOf(top.GID)))
		changed, err := changedACLs(top.Xattrs, mapping.translate)
		if err != nil {
			return fault.WrapKind("the ACL of the top directory", fault.Invalid, err)
		}
		maps.Copy(top.Xattrs, changed)
	}

	r.mapping = mapping
	if mapping.isOwnDrive && !mapping.changesNumbers() {
		r.Note("This is the backup's own drive, so the owners keep their UIDs and GIDs.")
	} else if len(mapping.rows) > 0 {
		r.Note("Files return to the same names:\n" + mapping.formatRows(mapping.rows))
	}
	return nil
}

// restoreOwners must follow a complete run of restic, which gives all files the backup's numbers again.
func (r *restoreRun) restoreOwners(ctx context.Context) error {
	mapping := cmp.Or(r.mapping, &ownerMapping{})
	if (r.mapping == nil && os.Geteuid() == 0) || !hasOwners {
		return nil
	}

	shownRows := len(mapping.rows)
	r.Note("setting owners and ACLs")
	if err := r.translateBelow(ctx, r.target(), map[uint64]bool{}); err != nil {
		return err
	}
	if len(mapping.rows) > shownRows {
		r.Note("The files have additional UIDs and GIDs:\n" + mapping.formatRows(mapping.rows[shownRows:]))
	}

	var reservedIDs []admin.Person
	for _, row := range mapping.rows {
		if row.registerAs != "" {
			reservedIDs = append(reservedIDs, admin.Person{Kind: row.Kind, Name: row.registerAs, Number: row.To})
		}
	}
	if len(reservedIDs) == 0 {
		return nil
	}

	err := r.Client.RememberPeople(ctx, reservedIDs)
	if errors.Is(err, fault.Quota) {
		r.Note("keep the list above, because the drive cannot remember the unused IDs: " + fault.Text(err))
		return nil
	}
	return err
}

// warnOfOwners returns err. After an error it warns those who might open the incomplete result.
func (r *restoreRun) warnOfOwners(err error) error {
	if err != nil && r.mapping != nil && r.mapping.changesNumbers() {
		r.Note("until the restore is complete, files may belong to the wrong people")
	}
	return err
}

// changedACLs returns those ACLs among the attributes that a translation changes.
func changedACLs(xattrs map[string][]byte, number func(ownerID) uint32) (map[string][]byte, error) {
	changed := map[string][]byte{}
	for name, value := range xattrs {
		if !meta.IsACL(name) {
			continue
		}
		list, err := acl.Parse(value)
		if err != nil {
			return nil, err
		}
		user := func(n uint32) uint32 { return number(ownerID{people.User, n}) }
		group := func(n uint32) uint32 { return number(ownerID{people.Group, n}) }
		if translated := list.Renumber(user, group).Append(nil); !bytes.Equal(translated, value) {
			changed[name] = translated
		}
	}
	return changed, nil
}

func (m *ownerMapping) formatRows(rows []MappedOwner) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "  NAME\tBACKUP\tHERE")
	for _, row := range rows {
		fmt.Fprintf(table, "\n  %s %s\t%d\t%d", row.Kind, cli.Printable(cmp.Or(row.Name, "?")), row.From, row.To)
		switch {
		case row.Reason == reasonAmbiguous:
			fmt.Fprint(table, " (unused: the name is ambiguous)")
		case row.Reason == reasonTaken:
			fmt.Fprint(table, " (unused: somebody here has the old number)")
		case row.Reason == reasonAbsent:
			fmt.Fprint(table, " (unused: no account here)")
		case m.localAccounts.nameOf(ownerID{row.Kind, row.To}) == "":
			fmt.Fprint(table, " (no account here)")
		}
	}
	table.Flush()
	return text.String()
}
