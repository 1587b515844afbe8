package meta

import "dfs/cluster/state"

// ChangeOf returns the effect of one log entry on the metadata as one Change. If the entry has ops of several sessions,
// Session is 0 and all data counts as merged.
func ChangeOf(e state.Applied) Change {
	c := Change{Index: e.Index, ShowsEarlier: e.ShowsEarlier}
	first := true
	for _, ch := range e.Changes {
		switch what := ch.What.(type) {
		case *state.Facts:
			c.Members = c.Members || what.Members
		case *Change:
			if first {
				c.Session, c.Local, first = what.Session, what.Local, false
			} else if c.Session != what.Session {
				c.Session = 0
			}
			c.Local = c.Local && what.Local
			c.add(what)
		}
	}
	if c.Session == 0 {
		for i := range c.Data {
			c.Data[i].Merged = true
		}
	}
	return c
}

func (c *Change) add(o *Change) {
	c.Attrs = append(c.Attrs, o.Attrs...)
	c.Data = append(c.Data, o.Data...)
	c.Names = append(c.Names, o.Names...)
	c.Events = append(c.Events, o.Events...)
	c.Orphaned = append(c.Orphaned, o.Orphaned...)
	c.Trashed = append(c.Trashed, o.Trashed...)
	c.Gone = append(c.Gone, o.Gone...)
	c.Delegated = append(c.Delegated, o.Delegated...)
	c.Acquired = append(c.Acquired, o.Acquired...)
	c.Ended = append(c.Ended, o.Ended...)
	c.Freed = append(c.Freed, o.Freed...)
	c.Added = append(c.Added, o.Added...)
	c.Locked = append(c.Locked, o.Locked...)
	c.Woken = append(c.Woken, o.Woken...)
	c.Retreed = append(c.Retreed, o.Retreed...)
	c.Members = c.Members || o.Members
}

// orNil returns the change for subscribers: nil if nothing changed.
func (c *Change) orNil() any {
	if len(c.Attrs)+len(c.Data)+len(c.Names)+len(c.Orphaned)+len(c.Gone)+len(c.Delegated)+len(c.Acquired)+
		len(c.Ended)+len(c.Freed)+len(c.Added)+len(c.Locked)+len(c.Retreed) == 0 && !c.Members {
		return nil
	}
	return c
}
