package checkpoint

import "sync"

// largePart is the size in bytes above which hashing a file takes longer than starting a goroutine.
const largePart = 1 << 20

// sumParts returns the manifest entries of a snapshot's files. It hashes large files concurrently.
func sumParts(to discard, ps []part) []FileSum {
	sums := make([]FileSum, len(ps))
	var others sync.WaitGroup
	for i, p := range ps {
		hash := func() {
			var err error
			if sums[i], err = writePart(to, p); err != nil {
				panic("checkpoint: hash a snapshot: " + err.Error())
			}
		}
		if last := i == len(ps)-1; last || p.size < largePart {
			hash()
		} else {
			others.Go(hash)
		}
	}
	others.Wait()
	return sums
}
