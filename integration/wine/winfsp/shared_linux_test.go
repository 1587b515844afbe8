package winfsp

import (
	"os"
	"strconv"
)

// share creates a shared folder of the family, with dfsctl.exe.
func (d desk) share(name string) {
	d.t.Helper()
	d.must(os.Mkdir(d.at(name), 0o750))
	d.must(os.Chown(d.at(name), teamOwner, teamGroup))
	d.windows.Must("shared", "add", "/"+name, "--group", strconv.Itoa(family))
}

// movesIntoShared plays a program that copies and deletes if a rename would leave the device.
func (d desk) movesIntoShared() {
	d.share("Family")
	d.createDirectory("/Team/Trips")
	d.createDirectory("/Team/Trips/Rome")
	d.copyFile("/Team/Trips/Rome/Forum.jpg", "photo", lastYear)

	folder, target := d.open("/Team/Trips/Rome", remove), d.open("/Family", readAttributes)
	folder.want(notSameDevice, "rename", target.number, "Rome")
	folder.close()
	target.close()
	d.lists("Family")
	d.has("Team/Trips/Rome/Forum.jpg", 0o644)

	d.createDirectory("/Family/Rome")
	d.copyFile("/Family/Rome/Forum.jpg", d.read("/Team/Trips/Rome/Forum.jpg", genericRead), lastYear)
	d.deleteFile(0, "/Team/Trips/Rome/Forum.jpg")
	d.deleteFile(0, "/Team/Trips/Rome")
	d.lists("Team/Trips")
	d.shows("Family/Rome/Forum.jpg", "photo")
	d.belongs("Family/Rome", teamOwner, family, 0o775)
	d.belongs("Family/Rome/Forum.jpg", teamOwner, family, 0o664)

	d.moveFile("rename", "/Family/Rome/Forum.jpg", "/Family/Forum.jpg")
	d.lists("Family", "Forum.jpg", "Rome")
}

// deletesProtected clears read-only and then deletes, like del /f.
func (d desk) deletesProtected() {
	d.share("Papers")
	d.byColleague("Papers/Scan.pdf", "scan", 0o444)
	d.deleteFile(cannotDelete, "/Papers/Scan.pdf")
	d.setAttributes(0, "/Papers/Scan.pdf", normal)
	if d.person {
		d.belongs("Papers/Scan.pdf", colleague, family, 0o444)
		d.refuses(denied, "/Papers/Scan.pdf", "open", genericWrite)
	}
	d.deleteFile(0, "/Papers/Scan.pdf")
	d.lists("Papers")
}
