// Package salvage copies the files of a drive out of the data directories of its stopped peers. It needs no majority
// and no network, and it only reads those directories.
//
// It works in four steps:
//
//  1. Metadata. A state or a checkpoint of any peer, or else an empty state, is advanced with the joined logs of all
//     peers (raft.MergedLog). The result that gets furthest is used.
//  2. Journals. Changes that a mount had not sent to the log yet are laid over that state.
//  3. Blocks. All segments of all peers become one store (segment.SalvageStore). A pool over it decrypts, and rebuilds
//     stripes.
//  4. Files. Each is written into the scratch directory, and gets its name only when it is complete. A file with lost
//     bytes gets another name.
//
// The scratch directory is inside the target. It has the copy of the state, encrypted, and the index of the blocks. So
// memory does not grow with the drive. DESIGN.md gives the reasons.
package salvage

import (
	"context"
	"errors"

	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const op = "salvage"

// Options say what to salvage. Data, To and Parts are required.
type Options struct {
	Data []string // data directories of one cluster, further disks, and copies of identity/
	To   string   // a new or empty directory
	Only string   // a directory of the drive; "": all of it

	LocalPeer string // the data directory of this machine's peer, or ""; only for advice

	Trash bool // also copy the files that only the trash has

	// MetadataFrom is the only directory whose log, state, checkpoint and journal are used: one of Data, or a directory
	// in its aside/. "": those of all peers of the newest epoch that have one history.
	MetadataFrom string

	Parts map[byte]state.SubStateMachine // of the replicated state, as in the daemon

	// Unlock returns the key in the slots of a locked identity. After fault.Locked that identity is left out; any other
	// error ends the run. nil: all locked identities are left out.
	Unlock func(data string, slots keylock.Slots) (keylock.Key, error)

	Progress func(Progress) // called often; may be nil
}

// ProgressPhase is a part of the work.
type ProgressPhase string

// The steps, in their order.
const (
	Metadata ProgressPhase = "reading the metadata"
	Blocks   ProgressPhase = "finding the blocks"
	Files    ProgressPhase = "copying the files"
)

// Progress says how far a step is. For Files the numbers are bytes.
type Progress struct {
	Step        ProgressPhase
	Done, Total int64
}

// salvageRun is one salvage.
type salvageRun struct {
	opts        Options
	report      Report
	peers       []*sourceDir
	namedDisks  []string           // directories of further disks that the user has named
	furtherDirs []string           // the folders with the segments of all further disks
	checkpoints []*sourceDir       // checkpoints in those folders
	cluster     identity.ClusterID // zero: unknown
	target      *targetDir
}

// Run salvages the files. A drive with losses is no error: the report lists them. After an error the target has only
// whole files and files that are named as partial, and no scratch data.
//
// Run changes nothing if it returns fault.NotExist (no data directory), Busy (a peer runs), Conflict (several
// clusters), Invalid or NotEmpty (the target), Refused (a locked identity is needed) or Damaged (no metadata).
func Run(ctx context.Context, opts Options) (_ Report, err error) {
	if opts.Progress == nil {
		opts.Progress = func(Progress) {}
	}
	r := &salvageRun{
		opts:   opts,
		report: Report{Schema: 1, Missing: []LostFile{}, Doubts: []string{}, Notes: []string{}},
	}
	defer r.releaseLocks()
	if err := r.findSources(); err != nil {
		return Report{}, err
	}

	r.target, err = newTargetDir(opts.To, append(opts.Data[:len(opts.Data):len(opts.Data)], opts.MetadataFrom))
	if err != nil {
		return Report{}, err
	}

	root, err := r.copyAll(ctx)
	if err = errors.Join(err, r.target.removeScratch()); err == nil {
		err = r.finish(root)
	}
	if err = errors.Join(err, r.target.close()); err != nil {
		return r.report, r.addAdvice(ctx, err)
	}
	return r.report, nil
}

// releaseLocks lets the peers start again.
func (r *salvageRun) releaseLocks() {
	for _, p := range r.peers {
		p.release()
	}
}

// copyAll does everything that needs the scratch directory. It returns the attributes for the target itself.
func (r *salvageRun) copyAll(ctx context.Context) (root fileAttributes, err error) {
	if err := r.loadKeys(); err != nil {
		return root, err
	}

	r.furtherDirs = r.findFurtherStores()
	metadata, err := r.newestMetadata(ctx)
	if err != nil {
		return root, err
	}
	defer metadata.close()

	drive, err := r.applyJournals(ctx, metadata)
	if err != nil {
		return root, err
	}
	defer drive.view.Close()

	top, err := drive.findDirectory(r.opts.Only)
	if err != nil {
		return root, err
	}
	if top.Ino == meta.Root {
		r.noteSnapshots(drive)
	}
	r.reportFarStates(drive)

	copier := &treeCopier{salvageRun: r, drive: drive, hardLinked: map[meta.Ino]*stagedFile{}}
	drive.beginWalk(top.Ino)
	copier.totalBytes, err = drive.treeBytes(ctx, top.Ino, map[meta.Ino]bool{})
	if err != nil {
		return root, err
	}
	if err := copier.measureTrash(ctx); err != nil {
		return root, err
	}

	copier.blocks, err = r.openBlocks(ctx, metadata, drive)
	if err != nil {
		return root, err
	}
	defer copier.blocks.close()
	if len(drive.unknownFiles) > 0 {
		r.report.addDoubt("the disks have bytes of files that were created after the checkpoint (at least %d); they "+
			"cannot be copied without their names and maps", len(drive.unknownFiles))
	}

	// The drive's size alone would be too much if most of its blocks are lost.
	if err := r.target.checkSpace(min(copier.totalBytes, copier.blocks.storedBytes), "the files"); err != nil {
		return root, err
	}

	r.target.copyStarted = true
	drive.beginWalk(top.Ino)
	if err = copier.copyDirectory(ctx, top.Ino, "", "."); err == nil && drive.gaps != nil && top.Ino == meta.Root {
		err = copier.copyNameless(ctx)
	}
	if err == nil && r.opts.Trash {
		err = copier.copyTrash(ctx)
	}
	if err != nil {
		return root, err
	}

	r.opts.Progress(Progress{Files, copier.totalBytes, copier.totalBytes})
	return drive.attributes(top)
}

// finish completes the target. Its files are on the disk before the mark of an unfinished run goes.
func (r *salvageRun) finish(root fileAttributes) (err error) {
	if !r.report.IsComplete() {
		r.report.List, err = r.target.writeList(r.report)
		if err != nil {
			return err
		}
	}
	err = r.target.finish(root)
	r.report.Notes = append(r.report.Notes, r.target.attrFailureNotes()...)
	return err
}

// addAdvice gives the next step for an error that has ended the run.
func (r *salvageRun) addAdvice(ctx context.Context, err error) error {
	retryAdvice := "run it again"
	if r.target.copyStarted {
		retryAdvice = "remove " + r.target.path + ", which has only some of the files, and " + retryAdvice
	}
	switch {
	case ctx.Err() != nil:
		return fault.Advise(fault.New(op, fault.Canceled, "it was interrupted"), "%s", retryAdvice)
	case isFull(err):
		return fault.Advise(fault.WrapKind(op, fault.NoSpace, err),
			"%s with --to on a larger disk, or for one directory at a time with --only", retryAdvice)
	case fault.NextStep(err) == "":
		return fault.Advise(err, "check the disk of %s; then %s", r.target.path, retryAdvice)
	}
	return err
}
