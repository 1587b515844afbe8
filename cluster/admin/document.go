package admin

import "reflect"

// fillServerFields fills the fields of a document that a handler leaves to the server: the schema, and the bytes of
// paths that are not UTF-8.
func fillServerFields[D any](doc *D) {
	if v := reflect.ValueOf(doc).Elem(); v.Kind() == reflect.Struct && v.FieldByName("Schema").IsValid() {
		v.FieldByName("Schema").SetInt(Schema)
	}

	switch d := any(doc).(type) {
	case *Where:
		d.Name = nonUTF8(d.Path)
	case *FileStat:
		d.Name = nonUTF8(d.Path)
	case *Users:
		d.Name = nonUTF8(d.Path)
	case *Restored:
		d.Name = nonUTF8(d.Path)
	case *Sizes:
		d.Name = nonUTF8(d.Path)
		for i, e := range d.Entries {
			d.Entries[i].Name = nonUTF8(e.Path)
		}
	case *OwnerSizes:
		d.Name = nonUTF8(d.Path)
	case *TrashList:
		for i, e := range d.Entries {
			d.Entries[i].Name = nonUTF8(e.Path)
		}
	case *Fsck:
		for i, e := range d.Damaged {
			d.Damaged[i].Name = nonUTF8(e.Path)
		}
	case *Locks:
		for i, e := range d.Files {
			d.Files[i].Name = nonUTF8(e.Path)
		}
	case *FileEvents:
		for i := range d.Events {
			e := &d.Events[i]
			e.Schema = Schema
			e.Name = nonUTF8(e.Path)
			e.FromName = nonUTF8(e.From)
		}
	case *Nearby:
		if d.Peers == nil {
			d.Peers = []NearbyPeer{} // scripts expect a list
		}
	}
}
