package numerics

// Rule is a behavior that only older versions have. Its value is the last version that has it.
type Rule int

// In reports whether the rule applies in a version. 0 means the newest, in which no rule applies.
func (r Rule) In(version int) bool { return Of(version) <= r.Last() }

// Last returns the last version that has the rule.
func (r Rule) Last() int { return int(r) }

// The rules. docs/design/numerics.md refers its readers to these lines. internal/testutil/arch names a test for each.
const (
	PlainTables         Rule = 2 // Tables are UTF-8 with commas or tabs; their format is not detected.
	PlainColumns        Rule = 2 // Columns hold plain numbers or exactly spelled categories, and targets are not normalized.
	PlainFolders        Rule = 2 // The samples of a folder are found by their extensions, and only hidden files are skipped.
	PlainImages         Rule = 2 // Images are JPEG or PNG, without EXIF orientation or a detected bit depth.
	PlainTexts          Rule = 2 // Texts are UTF-8, without Unicode normalization.
	FileOrder           Rule = 2 // The samples of tables and arrays are not shuffled by default before they are split.
	ArrayClasses        Rule = 2 // `npz` keeps its `classes` with a regression loss.
	OctalNumbers        Rule = 2 // In a job file, 010 is eight.
	Float64GELU         Rule = 2 // `gelu` is computed in float64 instead of float32.
	RepeatAtPadding     Rule = 2 // At padded timesteps, `bidirectional` repeats its previous output instead of returning 0.
	EpsilonAfterRoot    Rule = 2 // RMSprop and Adagrad add `epsilon` to the square root instead of inside it.
	UnclampedCval       Rule = 2 // `augment.cval` is not clamped to the pixel range.
	UncheckedVocabulary Rule = 2 // An embedding may be smaller than the vocabulary.
	BackboneInState     Rule = 2 // The state includes the parameters of a frozen backbone.
	ForkRestartsSteps   Rule = 2 // A fork restarts the optimizer's step count, and so Adam's bias correction.
	BestOverwritesLast  Rule = 2 // Restoring the best weights discards those of the last epoch.

	UntypedCells          Rule = 3 // Values in workbooks and Parquet files are not converted by their declared types.
	TextLabelsAreClasses  Rule = 3 // Every label of `text_csv` is a class, whatever the loss.
	NoColumnRanges        Rule = 3 // The preprocessing does not record the range and the median of a column.
	AssumedDateOrder      Rule = 3 // The order of day and month is fixed even if no training row shows it.
	SeenLabelSpellings    Rule = 3 // A test row must spell its class as some training row does.
	SquareLabelsAreOneHot Rule = 3 // `npz` labels with as many timesteps as classes are always one-hot or multi-hot.
	BareCorpusTokenizer   Rule = 3 // A corpus takes only the tokenizer from a model's directory, without its settings.
	RefitPreprocessing    Rule = 3 // A job fits its own preprocessing instead of inheriting that of its initial weights.
	UncheckedRegression   Rule = 3 // A regression loss may learn class IDs.
	DirectConvolution     Rule = 3 // No convolution uses Winograd's algorithm.
	NoConvAdapters        Rule = 3 // LoRA patterns select no convolution.
	ComputedPadding       Rule = 3 // Layers compute all masked timesteps.
	KerasMetrics          Rule = 3 // Metrics follow Keras instead of scikit-learn; for example, 0/0 is 0.
	FrozenTensorsInState  Rule = 3 // Without adapters, the state includes the frozen tensors after the backbone.
	MeansCountSkipped     Rule = 3 // The means of an epoch count the samples of skipped steps.
	NaNFailsTrial         Rule = 3 // An undefined metric fails a trial instead of scoring 0.
	TrialScoredByCurve    Rule = 3 // A trial's score need not be that of its saved model.

	UncheckedChats       Rule = 4 // Chats have fixed keys unless the job names others, and their renderings are not checked.
	ApproximateTemplates Rule = 4 // The templates of such chats keep MiniJinja's results where they differ from Jinja's.
	SameRecordKeys       Rule = 4 // All files of chats or documents must have the same keys.
	RecordsAsText        Rule = 4 // Without `text`, a corpus reads a file of records as plain text.
	NoDefaultEndToken    Rule = 4 // Documents do not end with the model's end token by default.
	DistantTestCut       Rule = 4 // The test split of a small corpus may be cut far from the requested position.
	PlatformLogarithm    Rule = 4 // Totals in tables are detected with `math.Log10`, whose last bit may depend on the processor.
	ExactClassNames      Rule = 4 // Labels match the classes of a trained head only by their exact names.
	UnmarkedLocalModels  Rule = 4 // A job does not record that a model named like OWNER/NAME is a local directory.
	ShortBackbone        Rule = 4 // A frozen backbone ends before the first masked sequence that a layer takes by name.
	UndealtShards        Rule = 4 // In rounds, shards of texts are not dealt to virtual workers by their tokens.
	DefaultEvalRanges    Rule = 4 // `eval` does not take the ranges of its sums from the first samples.

	SplitByPosition    Rule = 5 // The split of a record follows from its position in the files, not from its inputs.
	UntrackedData      Rule = 5 // Checkpoints do not identify the data, and a fork may validate on records that its source was trained on.
	UnidentifiedBase   Rule = 5 // A job records the name of its base, but not its content.
	Float64Swish       Rule = 5 // `swish` is computed in float64 instead of float32.
	RepeatedPrefixes   Rule = 5 // A prefix that the chats of a microbatch share is computed for each of them.
	UnguessedRanges    Rule = 5 // The ranges of fixed-point sums are not guessed, so the first update and the first validation are computed twice.
	UnindexedBase      Rule = 5 // The run fingerprint and every checkpoint hash the frozen tensors again, as part of the float32 model.
	HeUniformAdapters  Rule = 5 // LoRA's matrix A is initialized with `he_uniform`, which is √6 times as large as in PEFT.
	PaddedChats        Rule = 5 // Chats are packed, and fingerprinted, with their padding.
	ArtifactsAsData    Rule = 5 // Images and texts that dlnode has written into a folder of data are samples.
	UnanimousSystem    Rule = 5 // A model keeps a system prompt only if all training chats have exactly that one.
	UnlimitedMessages  Rule = 5 // A chat may have any number of messages.
	InheritedDateOrder Rule = 5 // A fork or an evaluation reads dates in the order of the model's training set, whatever its own rows show.
	FailureDropsCurve  Rule = 5 // A failed trial loses its earlier scores, so with several workers, pruning may depend on timing.

	UngroupedRecords   Rule = 6 // Texts, pairs, chats and images with the same input may fall on both sides of a split.
	LiteralAnnotations Rule = 6 // Each row of an annotation tool is a text, tags have one spelling, and offsets without a quote count code points.
	DistinctCopies     Rule = 6 // Queries or documents that differ only in case or whitespace are different, and so negatives of each other.

	ImagesByPath      Rule = 7 // In a table, copies of an image under other names may fall on both sides of a split.
	ImputedCheckboxes Rule = 7 // In a column whose only value is true or false, gaps are imputed with that value instead of its opposite.

	LiteralGGUF   Rule = 7 // A GGUF base has neither the `SYSTEM` and parameters of its Modelfile, nor Ollama's repairs of its tokenizer.
	FinishedChats Rule = 7 // Unless the job sets `thinking`, answers are trained on as the finished chat has them, even if their prompts differ.
	UnrankedStart Rule = 7 // The validation of trained initial weights is not part of the state, and `restore_best` never restores them.

	HiddenMatches     Rule = 8 // A pattern of text files also matches hidden and system files, such as `._NAME`.
	DecomposedClasses Rule = 8 // The names of class folders are not normalized to NFC.
	ConvertedGemma    Rule = 8 // Ollama's Gemma 3 keeps Gemma 2's template, and gets RoPE scaling only with vision.
	UndescribedArrays Rule = 8 // `npz` has no `normalize`, and checkpoints store neither the shape nor the statistics of its samples.

	IncompleteLiterals Rule = 8 // A job built in Go is fingerprinted without defaults, and an empty `mode` minimizes.
	TaggedFieldsOnly   Rule = 8 // Fields of custom components without a `yaml` tag are neither saved nor fingerprinted.

	NoLossMark         Rule = 9 // Answers of chats that are marked `loss: false` are trained on.
	IgnoreWithoutPaths Rule = 9 // In the `ignore` of chats, a key with its path, such as `messages.name`, has no effect.

	StoredOneHot     Rule = 9 // The categories of a table are packed, and fingerprinted, as one-hot vectors instead of indices.
	UndeclaredTypes  Rule = 9 // In Parquet and JSON, the category `NA` is missing; Parquet's categories and class names are ignored.
	NestedAsText     Rule = 9 // Lists of numbers and objects in a table are texts or categories instead of several columns.
	LiteralSigns     Rule = 9 // In training, `-1` and `-1.0`, or `+1` and `1`, are different classes or categories of a table.
	RoundedDecimals  Rule = 9 // The decimals of a Parquet file are rounded to float64, so long IDs may merge.
	OverflowingCodes Rule = 9 // A category such as `377e5019` or `inf` is unknown, unless its column also has numbers.

	FilesByExtension Rule = 9 // The parts of a table are found by extension, without logs; `variant=test` is a split.

	UncommittedFiles Rule = 10 // Lists of committed files and Delta's schema are ignored, and `**` matches one level.
	SeparateCatalogs Rule = 10 // Parts must spell a column alike, and in place, held-out parts follow rules of their own.
	ParquetAsLines   Rule = 10 // Rows of Parquet are skipped or invalid as lines of text are, also by ignored columns.
	NarrowSample     Rule = 10 // The sample of a table in place comes from a few row groups at even distances.

	LiteralParquet  Rule = 10 // Parquet's intervals, instants, lists, indexes and unknown types are read as stored.
	ZonesOfFiles    Rule = 10 // An instant is read in the time zone that its file shows, not in that of the model.
	FirstClassNames Rule = 10 // The class names that the first part declares apply to all parts.
	NumericStrings  Rule = 10 // Declared strings such as `1.1` and `1.10` are one number.

	NoGapShares      Rule = 10 // A model stores neither the share of gaps in a column, nor whether IDs were integers.
	UnstoredFit      Rule = 10 // Checkpoints lack the fit of a table in place, so a new cache reads the sample again.
	AllSampledGroups Rule = 10 // In place, a target's spread and the baselines come from all row groups of the sample.

	PrefixedManifests Rule = 11 // A manifest of Redshift whose name has a prefix may be read as a part of its table.
	NearbyLogs        Rule = 12 // A table's log is not sought for a single file, or above a plainly named partition.

	ZonesOfHost Rule = 11 // The rules of a named time zone come from the host, and a model does not store them.

	TimesOfRowGroups  Rule = 11 // A row group has one time, and changed rows do not affect a night.
	ForkRepeatsLog    Rule = 11 // A fork of a run with periods learns the whole table again.
	UnweightedPeriods Rule = 11 // Periods have no weighted scores.

	ValuesOfJob      Rule = 11 // A job converts typed values by its own version, not by that of its initial weights.
	ArrowHidesPandas Rule = 11 // A duration of pandas is a time of day if Arrow's schema calls it so.

	ReshapedSoftmax Rule = 12 // A cross-entropy accepts a softmax that is then reshaped, and reads the wrong logits.
	Float32Targets  Rule = 12 // Predictions are rounded to float32, even for a target that is far from 0.

	LiteralMarkers  Rule = 13 // Undeclared missing-value markers, such as -999 or the class `NA`, are learned.
	GuessedFields   Rule = 13 // Ambiguous dates and numbers and rounded IDs are valid, and forks ignore `date_order`.
	FlooredForks    Rule = 13 // A model with `non_negative` may be trained further on many negative targets.
	UnfinishedFiles Rule = 13 // A text table that ends in many zero bytes is read as far as it goes.
	MergedSpellings Rule = 13 // Codes that differ only in case, such as `AA` and `aa`, are one, also for `where`.

	TargetsByPosition Rule = 13 // Unless all targets have the names of a trained model's, all are matched by position.
	DoubtfulParts     Rule = 13 // A folder is read even if it shows that parts are absent, repeated or outdated.

	RoundedArrays       Rule = 13 // The values of `npz` are rounded to float32 before they are normalized.
	IgnoredTransparency Rule = 13 // Transparent pixels have their stored color, even if an image is then blank.
	SplitsAsClasses     Rule = 13 // Folders that are named after splits may be classes, or be trained on within a class.
	ClippedTargets      Rule = 13 // An output activation such as `relu` may cut off standardized targets.

	UnguardedGradients Rule = 13 // A gradient that is not finite ends the run, even if its traced step tests for that.
	CoarseGrids        Rule = 14 // After a huge gradient or loss, the next sums lose bits, or are rounded to 0.

	ChainedNormalization Rule = 13 // A batch normalization sums all rows in one chain, also those of large samples.
	ChainedConvolution   Rule = 13 // A convolution sums its gradient in one chain, not in groups of samples.

	StoredActivations Rule = 13 // The stages of a traced step pass normalized activations and reversed kernels on.

	GuessedPooling  Rule = 14 // Pooled batches share counters, variables get means, and Adam misses short updates.
	FixedRateFactor Rule = 14 // Pooled layers keep the factor of their rate, even if the steps overshoot.
)
