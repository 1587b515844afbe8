package control

import (
	"context"
	"path"
	"slices"

	"dfs/net/fault"
	"dfs/net/fspath"
	"dfs/sched/plane"
)

// lookUpInputs looks up the input files of a task, and the peers that hold their blocks. Later attempts reuse the
// answer.
func (s *taskSubmitter) lookUpInputs(ctx context.Context, req TaskAsk) (inputs []plane.Input, err error) {
	if len(req.Inputs) > 0 && req.Mount == "" {
		return nil, fault.New("task input", fault.Invalid,
			"a task with inputs needs the path where the drive is mounted")
	}
	for _, name := range req.Inputs {
		r, err := s.log.askFresh(ctx, plane.Ask{What: plane.AskInput, Name: name})
		if err != nil {
			return nil, fault.Wrap("task input", err)
		}
		inputs = append(inputs, r.Input)
	}
	return inputs, nil
}

// inputDirs returns the directories that the sandbox must show so that the task can read its inputs. For an input file,
// that is the file's parent. Directories inside the working directory are left out.
func inputDirs(req TaskAsk, inputs []plane.Input) (dirs []string) {
	for i, name := range req.Inputs {
		if !inputs[i].Dir {
			name = path.Dir(name)
		}
		inWorkDir := req.Dir != "" && fspath.IsWithin(name, req.Dir)
		if !inWorkDir && !slices.Contains(dirs, name) {
			dirs = append(dirs, name)
		}
	}
	return dirs
}
