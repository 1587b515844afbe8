package winfsp

import (
	"os"
	"strconv"
)

// createSharedFolder creates a shared folder of the family, with dfsctl.exe.
func (d driveFixture) createSharedFolder(name string) {
	d.t.Helper()
	d.must(os.Mkdir(d.linuxPath(name), 0o750))
	d.must(os.Chown(d.linuxPath(name), teamOwner, teamGroup))
	d.windows.Must("shared", "add", "/"+name, "--group", strconv.Itoa(familyGroup))
}

// checkMoveIntoSharedFolder imitates a program that copies and deletes if a rename would leave the device.
func (d driveFixture) checkMoveIntoSharedFolder() {
	d.createSharedFolder("Family")
	d.createDirectory("/Team/Trips")
	d.createDirectory("/Team/Trips/Rome")
	d.copyFile("/Team/Trips/Rome/Forum.jpg", "photo", oldTime)

	folder, target := d.open("/Team/Trips/Rome", deleteAccess), d.open("/Family", readAttributes)
	folder.requireResult(resultNotSameDevice, "rename", target.number, "Rome")
	folder.close()
	target.close()
	d.checkListing("Family")
	d.checkMode("Team/Trips/Rome/Forum.jpg", 0o644)

	d.createDirectory("/Family/Rome")
	d.copyFile("/Family/Rome/Forum.jpg", d.read("/Team/Trips/Rome/Forum.jpg", genericRead), oldTime)
	d.deleteFile(0, "/Team/Trips/Rome/Forum.jpg")
	d.deleteFile(0, "/Team/Trips/Rome")
	d.checkListing("Team/Trips")
	d.checkContent("Family/Rome/Forum.jpg", "photo")
	d.checkOwnerAndMode("Family/Rome", teamOwner, familyGroup, 0o775)
	d.checkOwnerAndMode("Family/Rome/Forum.jpg", teamOwner, familyGroup, 0o664)

	d.moveFile("rename", "/Family/Rome/Forum.jpg", "/Family/Forum.jpg")
	d.checkListing("Family", "Forum.jpg", "Rome")
}

// checkDeleteReadOnlyFile clears read-only and then deletes, like del /f.
func (d driveFixture) checkDeleteReadOnlyFile() {
	d.createSharedFolder("Papers")
	d.writeAsColleague("Papers/Scan.pdf", "scan", 0o444)
	d.deleteFile(resultCannotDelete, "/Papers/Scan.pdf")
	d.setAttributes(0, "/Papers/Scan.pdf", normal)
	if d.mountedAsUser {
		d.checkOwnerAndMode("Papers/Scan.pdf", colleague, familyGroup, 0o444)
		d.checkOpenFails(resultDenied, "/Papers/Scan.pdf", "open", genericWrite)
	}
	d.deleteFile(0, "/Papers/Scan.pdf")
	d.checkListing("Papers")
}
