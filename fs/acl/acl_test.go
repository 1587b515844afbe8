package acl_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"dfs/fs/acl"
	"dfs/net/fault"
)

func entry(tag acl.Tag, perm uint16, id ...uint32) acl.Entry {
	return acl.Entry{Tag: tag, Perm: perm, ID: append(id, acl.NoID)[0]}
}

var (
	trivialACL  = acl.ACL{entry(acl.UserObj, 6), entry(acl.GroupObj, 4), entry(acl.Other, 0)}
	extendedACL = acl.ACL{
		entry(acl.UserObj, 7), entry(acl.User, 6, 1000), entry(acl.User, 5, 1001),
		entry(acl.GroupObj, 5), entry(acl.Group, 7, 50), entry(acl.Mask, 6), entry(acl.Other, 1),
	}
)

func TestACLSurvivesEncodingRoundTrip(t *testing.T) {
	for _, a := range []acl.ACL{trivialACL, extendedACL} {
		got, err := acl.Parse(a.Append(nil))
		if err != nil || !reflect.DeepEqual(got, a) {
			t.Errorf("%v: %v, %v", a, got, err)
		}
	}
	if !trivialACL.IsTrivial() || extendedACL.IsTrivial() {
		t.Error("Trivial is wrong")
	}
}

func TestParseRejectsInvalidACLs(t *testing.T) {
	owner := entry(acl.UserObj, 7)
	group := entry(acl.GroupObj, 7)
	other := entry(acl.Other, 7)
	mask := entry(acl.Mask, 7)
	for name, a := range map[string]acl.ACL{
		"empty":             {},
		"no owner":          {group, other},
		"no group":          {owner, other},
		"no other":          {owner, group},
		"two owners":        {owner, owner, group, other},
		"not sorted":        {group, owner, other},
		"a user, no mask":   {owner, entry(acl.User, 7, 1), group, other},
		"a group, no mask":  {owner, group, entry(acl.Group, 7, 1), other},
		"too many bits":     {entry(acl.UserObj, 8), group, other},
		"an unknown tag":    {owner, group, entry(3, 1), other},
		"a late tag":        {owner, group, other, entry(0x40, 1)},
		"user without ID":   {owner, entry(acl.User, 7), group, mask, other},
		"user behind group": {owner, group, entry(acl.User, 7, 1), mask, other},
	} {
		if got, err := acl.Parse(a.Append(nil)); !errors.Is(err, fault.Invalid) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}

	valid := trivialACL.Append(nil)
	for _, b := range [][]byte{nil, valid[:3], valid[:len(valid)-1], append([]byte{1}, valid[1:]...)} {
		if _, err := acl.Parse(b); !errors.Is(err, fault.Invalid) {
			t.Errorf("%x: %v", b, err)
		}
	}
	if _, err := acl.Parse(make([]byte, acl.BytesMax+4)); !errors.Is(err, fault.TooBig) {
		t.Errorf("too long: %v", err)
	}
}

func TestModeAndChmodUseTheMaskEntry(t *testing.T) {
	if got := trivialACL.Mode(); got != 0o640 {
		t.Errorf("plain: %o", got)
	}
	if got := extendedACL.Mode(); got != 0o761 {
		t.Errorf("rich: %o", got)
	}
	changed := extendedACL.Chmod(0o4750)
	if changed.Mode() != 0o750 || changed[3].Perm != 5 || changed[5].Perm != 5 || extendedACL[5].Perm != 6 {
		t.Errorf("chmod: %v, of %v", changed, extendedACL)
	}
	if got := trivialACL.Chmod(0o777); got.Mode() != 0o777 {
		t.Errorf("chmod of a plain one: %v", got)
	}
}

func TestInheritedACLIsLimitedByCreateMode(t *testing.T) {
	a, mode := extendedACL.Inherit(0o640)
	if mode != 0o640 || a.Mode() != 0o640 || a[0].Perm != 6 || a[1].Perm != 6 ||
		a[3].Perm != 5 || a[5].Perm != 4 || a[6].Perm != 0 {
		t.Errorf("%o: %v", mode, a)
	}
	a, mode = trivialACL.Inherit(0o666)
	if mode != 0o640 || !a.IsTrivial() {
		t.Errorf("%o: %v", mode, a)
	}
}

// A parsed list encodes to the same bytes, except for the IDs of entries that name nobody. Its mode survives chmod.
func FuzzACL(f *testing.F) {
	f.Add(trivialACL.Append(nil))
	f.Add(extendedACL.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := acl.Parse(b)
		if err != nil {
			return
		}
		reparsed, err := acl.Parse(a.Append(nil))
		if err != nil || !bytes.Equal(reparsed.Append(nil), a.Append(nil)) {
			t.Fatalf("%v became %v: %v", a, reparsed, err)
		}
		if changed := a.Chmod(a.Mode()); !reflect.DeepEqual(changed, a) {
			t.Fatalf("%v became %v", a, changed)
		}
		if inherited, mode := a.Inherit(0o777); inherited.Mode() != mode || mode != a.Mode() {
			t.Fatalf("%v inherits %v, %o", a, inherited, mode)
		}
	})
}
