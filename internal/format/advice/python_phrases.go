package advice

import "regexp"

// A phrase is a part of messages that has other words in Python.
type phrase struct {
	pattern     *regexp.Regexp
	replacement string // as in Regexp.ReplaceAllString
	onlyKeras   bool
}

func forAll(pattern, replacement string) phrase {
	return phrase{regexp.MustCompile(pattern), replacement, false}
}

func forKeras(pattern, replacement string) phrase {
	return phrase{regexp.MustCompile(pattern), replacement, true}
}

// phrases are replaced in this order, before Python.Reword removes what is left of jobs and commands.
var phrases = []phrase{
	// The routine of a start. fit itself says where a run is, and what becomes of it if Python is killed.
	forAll(`^run directory: [^:]*(?::\\.*)?$`, ""),
	forAll(`^(?:this computer is needed|the run now continues without|the run has been copied to) .*`, ""),
	forAll(`^waiting for the coordinator \S+ to propose a view$`, ""),
	forAll(`^(?:\S+: )?gossip: Failed fallback TCP ping: .*`, ""), // the loss of that node has its own message
	forAll(`^advice: a new run with .*`, ""),
	forAll(`^generation \d+: `, ""),
	forKeras(`^(?:data: arrays, |weights: \d+ of ).*`, ""),
	forKeras(`(?s)^the job has work for (?:only|up to) .*`, ""), // fit has said so

	// Places in the files that fit has written. The arrays of Keras are named x1, x2, y1, ... and weight.
	forAll(`(?m)^(\s*)(?:dlnode: )?\S*job\.yaml(?::\d+)?: `, "$1"),
	forKeras(`(?:data: )?(?:dataset arrays: )?(?:\S*[/\\])?validation[/\\](\w+\.npy): `, "the validation data: $1: "),
	forKeras(`(?:data: dataset arrays: |dataset arrays: )?(?:\S*[/\\])?\b([xy]\d+|weight)\.npy: row `,
		"$1.npy: sample "),
	forKeras(`\b([xy])1\.npy\b`, "$1"),
	forKeras(`\bx(\d+)\.npy\b`, "input $1 of x"),
	forKeras(`\by(\d+)\.npy\b`, "target $1 of y"),
	forKeras(`\bweight\.npy\b`, "sample_weight"),

	// The call takes the place of the command.
	forAll(`\B--(dir|hosts|image|kubernetes|link|machines|nodes): `, "$1: "),
	forKeras(`"--(link|machines)" flag\b`, "$1"),
	forAll(`\b(repeat|[Tt]he same|the next|the earlier|the run's) command\b`, "$1 call"),
	forAll(`\b([Rr]epeat) (the|its) command\b`, "$1 $2 call"),
	forAll(`\bthis command logs out\b`, "Python logs out"),
	forAll(`\bUntil a command attaches\b`, "Until then"),
	forAll(`, and this one stops\b`, ", and this command stops"),
	forAll(`\bis in use by dlnode train\b`, "is in use by another fit"),
	forAll(`\bCtrl-C or SIGTERM\b|\bsend a signal\b`, "Ctrl-C"),
	forAll(`; press Ctrl-C again to kill the nodes`, ""),
	forAll(`\bparameters with --threads \d+`, "parameters"),
	forAll(`\. To continue, delete the states that .*`, ""),
	forAll(`\bfrom the program that writes the feed\b.*`, "from Python"), // which is running, or there were no reader
	forAll(`\ba reader to take the state of epoch\b`, "the callbacks of epoch"),
	forAll(` \(min_nodes\)`, ""),
	forAll(` at the addresses of --join\b|, since this node is itself a --join address`, ""),
	forAll(`\bsync\.local_steps\b`, "local steps"),
	forAll(` \(clip_norm and on_nonfinite: .*? spikes\)`, ""),

	// Advice that the arguments of Keras can follow.
	forKeras(`; edit it, or write one with dlnode init DATA --machines (\d+)`,
		"; machines=$1 plans the batch for them, which changes the model"),
	forAll(`; edit it, or write one with .*`, ""),
	forKeras(` \(batch\.global / batch\.microbatch\)| \(sync\)`, ""),
	forKeras(`a smaller batch\.microbatch, shorter samples, frozen layers or LoRA`,
		"a smaller batch_size or microbatch, shorter samples or frozen layers"),
	forKeras(`a smaller batch\.global, shorter samples, frozen layers or LoRA`,
		"a smaller batch_size, shorter samples or frozen layers"),
	forKeras(`\bincrease batch\.microbatch\b`, "increase batch_size and any microbatch"),
	forKeras(`\bbatch\.global\b`, "batch_size"),
	forKeras(`\bbatch\.microbatch\b`, "microbatch"),
	forKeras(`\bearly_stopping\.(min_delta|patience)\b`, "the $1 of EarlyStopping"),
	forKeras(`\bearly_stopping\b`, "EarlyStopping"),
	forKeras(`\breduce_on_plateau\b`, "ReduceLROnPlateau"),
	forKeras(`\blayer_normalization\b(\)|$)`, "LayerNormalization$1"),
	forKeras(`\brestore_best: true\b`, "restore_best_weights=True"),
	forKeras(`\b(input_dim|weight_decay): (\d+)`, "$1=$2"),
	forKeras(`global_average_pooling1d after an embedding with mask_zero: true, or reduce maxlen`,
		"GlobalAveragePooling1D after an Embedding with mask_zero=True, or pad less"),
	forKeras(`\bclass_weight: balanced compensates\b`, "class_weight can compensate"),
	forAll(` \(class_weight: balanced compensates .*?\)`, ""),
	forKeras(`\bfor a new run, (make the schedule as long as the run)\b`, "$1"),
	forAll(`; decay_steps counts steps, and decay_epochs epochs`, ""),
}
