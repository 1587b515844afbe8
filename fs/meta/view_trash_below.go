package meta

// LeastRetentionBelow returns the shortest time for which the trash keeps names that are removed from dir or from any
// directory below it. It reads the rules, not the tree.
func (v *StateView) LeastRetentionBelow(dir Inode) (TrashRetention, error) {
	least, _, err := v.TrashRule(dir)
	if err != nil {
		return 0, err
	}

	var shorterRuleDirs []Ino
	retentions := map[Ino]TrashRetention{}
	err = scan(v.r, keyPrefix('R'), keyPrefix('R'), func(k, b []byte) (bool, error) {
		if ino, keep := Ino(uint64At(k, 2)), dirRetention(uint64At(b, 0)).retention(); keep < least {
			shorterRuleDirs = append(shorterRuleDirs, ino)
			retentions[ino] = keep
		}
		return true, nil
	})

	for _, ruleDir := range shorterRuleDirs {
		ancestor := ruleDir
		for depth := 0; err == nil && ancestor != dir.Ino && ancestor > Root && depth < depthMax; depth++ {
			var n Inode
			if n, _, err = getInode(v.r, ancestor); n.Nlink == 0 { // a removed directory may still have its rule
				break
			}
			ancestor = n.Parent
		}
		if ancestor == dir.Ino {
			least = min(least, retentions[ruleDir])
		}
	}
	return least, err
}
