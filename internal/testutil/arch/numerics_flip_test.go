package arch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// ruleTests lists the tests that fail if a numerics rule ends one version early, and also if it never ends.
var ruleTests = []struct{ dir, run, rules string }{
	{"dataset", "Transcripts", "PlainTables PlainColumns PlainFolders PlainImages PlainTexts FileOrder TextLabelsAreClasses NoColumnRanges"},
	{"dataset", "Transcripts/arrays", "SquareLabelsAreOneHot"},
	{"dataset", "WithAndWithoutPadding", "PaddedChats"},
	{"dataset", "RunsIsAClass", "ArtifactsAsData"},
	{"dataset", "Transcripts/old_numerics", "ArrayClasses AssumedDateOrder SeenLabelSpellings BareCorpusTokenizer"},
	{"dataset", "Transcripts/old_numerics", "UncheckedChats ApproximateTemplates SameRecordKeys RecordsAsText NoDefaultEndToken DistantTestCut"},
	{"dataset", "Transcripts/dates", "InheritedDateOrder GuessedFields"},
	{"dataset", "Transcripts/markers", "LiteralMarkers"},
	{"dataset", "Transcripts/spellings", "MergedSpellings"},
	{"dataset", "Transcripts/refusals", "FlooredForks UnfinishedFiles TargetsByPosition"},
	{"internal/data/source", "ADoubtfulFolderNeedsAPattern", "DoubtfulParts"},
	{"dataset", "Transcripts/types", "StoredOneHot UndeclaredTypes NestedAsText OverflowingCodes"},
	{"dataset", "Transcripts/meanings", "ZonesOfFiles FirstClassNames NumericStrings"},
	{"dataset", "ZoneDatabaseOfTheHost", "ZonesOfHost"},
	{"internal/data/table", "ReadsParquetLiterally", "LiteralParquet"},
	{"internal/data/table", "DurationOfPandas", "ArrowHidesPandas"},
	{"internal/run", "OlderModelKeepsItsUnits", "ValuesOfJob"},
	{"internal/data/table", "DecimalsKeepTheirDigits", "RoundedDecimals"},
	{"internal/data/source", "OlderRunsKeepTheirFiles", "FilesByExtension"},
	{"internal/data/source", "OnlyCommittedFilesAreParts", "UncommittedFiles"},
	{"internal/data/source", "OlderRunsReadAPrefixedManifest", "PrefixedManifests"},
	{"internal/data/source", "ALogAppliesToEveryPath", "NearbyLogs"},
	{"internal/data/tabular", "ChangedDataIsNamed", "NoGapShares"},
	{"dataset", "OnlyTheFirstNodeOfARun", "UnstoredFit"},
	{"internal/data/parts", "FewOfManySampledRowGroups", "AllSampledGroups"},
	{"dataset", "InAnotherCase", "SeparateCatalogs"},
	{"dataset", "AnIgnoredColumnIsNotRead", "ParquetAsLines"},
	{"dataset", "TheSampleRepresents|TheSampleOfNumerics10", "NarrowSample"},
	{"dataset", "Transcripts/signs", "LiteralSigns"},
	{"dataset", "NearlyAllChats|HugeChats", "UnanimousSystem UnlimitedMessages"},
	{"dataset", "ChoiceOfThinking", "FinishedChats"},
	{"dataset", "MarksOfAnswers", "NoLossMark IgnoreWithoutPaths"},
	{"internal/family", "OllamasSettingsApply", "LiteralGGUF"},
	{"internal/family", "OllamaHasConverted", "ConvertedGemma"},
	{"dataset", "ClassNamesAreComposed|WhatMacOSLeavesBehind", "DecomposedClasses HiddenMatches"},
	{"dataset", "EditsLeaveOtherRecords", "SplitByPosition"},
	{"dataset", "RepeatedRecords", "UngroupedRecords"},
	{"dataset", "ArraysAreDescribed", "UndescribedArrays"},
	{"dataset", "ArraysFarFromZero", "RoundedArrays"},
	{"dataset", "TransparentImages", "IgnoredTransparency"},
	{"dataset", "Transcripts/folders", "SplitsAsClasses"},
	{"internal/engine/task", "AnOutputMustReach", "ClippedTargets"},
	{"internal/engine/traced", "AnOlderRunKeepsItsWindows", "UnguardedGradients"},
	{"internal/compute/program/divide", "EachVersionKeepsItsPlans", "StoredActivations GuessedPooling"},
	{"nn", "TheSumsOfSamplesAgree", "ChainedNormalization"},
	{"nn", "TheGradientsOfGroupsAgree", "ChainedConvolution"},
	{"job", "RunsOfVersion8", "IncompleteLiterals TaggedFieldsOnly"},
	{"dataset", "CopiesOfAnImage", "ImagesByPath"},
	{"internal/data/tabular", "AFieldIsEncoded", "ImputedCheckboxes"},
	{"internal/engine/step", "TheBaseIsACandidate", "UnrankedStart"},
	{"dataset", "ExportsOfAnnotationTools", "LiteralAnnotations"},
	{"dataset", "CopiesOfADocument", "DistinctCopies"},
	{"internal/run", "CheckpointsIdentifyTheData", "UntrackedData"},
	{"internal/data/table", "Parquet", "UntypedCells"},
	{"internal/data/table", "PortableLogarithm", "PlatformLogarithm"},
	{"job", "LeadingZeros", "OctalNumbers"},
	{"optim", "TenSteps", "EpsilonAfterRoot"},
	{"nn", "OutputsOfPadding", "RepeatAtPadding"},
	{"nn", "WinogradLayers", "DirectConvolution"},
	{"nn", "AWildcardAdapts", "NoConvAdapters"},
	{"nn", "AdaptersStartAsInPEFT", "HeUniformAdapters"},
	{"nn", "PackingChangesNoResult", "ComputedPadding"},
	{"nn", "HasTheRecordedGradient", "Float64Swish"},
	{"nn", "SharedPrefixesKeep", "RepeatedPrefixes"},
	{"nn", "AReshapedSoftmax", "ReshapedSoftmax"},
	{"infer", "ATargetFarFromZero", "Float32Targets"},
	{"nn", "ABackboneMayTake", "ShortBackbone"},
	{"internal/engine/task", "CvalStays", "UnclampedCval"},
	{"internal/engine/task", "AVocabularyLarger", "UncheckedVocabulary"},
	{"internal/engine/task", "ARegressionLoss", "UncheckedRegression"},
	{"internal/engine/step", "RecordedBits|KeepTheirBits", "Float64GELU BackboneInState BestOverwritesLast"},
	{"internal/engine/step", "HistoryMatchesKeras|Metrics", "KerasMetrics"},
	{"internal/engine/step", "AForkInherits", "ForkRestartsSteps"},
	{"internal/engine/step", "FrozenTensors", "FrozenTensorsInState UnindexedBase"},
	{"internal/engine/step", "RepeatsNothing", "UnguessedRanges"},
	{"internal/engine/step", "AfterASpike", "CoarseGrids"},
	{"internal/engine/step", "StepsThatOvershoot", "FixedRateFactor"},
	{"internal/engine/step", "EpochMeans", "MeansCountSkipped"},
	{"internal/engine/step", "AboutEqualTokens", "UndealtShards"},
	{"internal/engine/step", "ReadsMostSamplesOnce", "DefaultEvalRanges"},
	{"train", "LearnsCompactedDays", "TimesOfRowGroups"},
	{"train", "ForkIsTheNextNight", "ForkRepeatsLog"},
	{"train", "ScoresOfAPeriod", "UnweightedPeriods"},
	{"internal/run", "ColumnsKeepTheirOrder|Refit", "RefitPreprocessing"},
	{"internal/run", "LabelsInAnotherCase", "ExactClassNames"},
	{"internal/run", "MarkedAsLocal", "UnmarkedLocalModels"},
	{"internal/run", "IdentifiedByItsContent", "UnidentifiedBase"},
	{"internal/launch/tuner", "AnUndefinedObjective", "NaNFailsTrial"},
	{"internal/launch/tuner", "AFailureKeeps", "FailureDropsCurve"},
	{"internal/launch/tuner", "ItsSavedModel", "TrialScoredByCurve"},
}

// flippableRules starts a replacement for rulesFile in which the environment flips a rule, so that one build serves all rules.
const flippableRules = `package numerics

import "os"

var endsEarly, neverEnds = os.Getenv("RULE_ENDS_EARLY"), os.Getenv("RULE_NEVER_ENDS")

type Rule struct {
	name string
	last int
}

func (r Rule) Last() int { return r.last }

func (r Rule) In(version int) bool {
	if r.name == endsEarly {
		r.last--
	}
	return Of(version) <= r.last || r.name == neverEnds
}
`

func TestFlippingAnyNumericsRuleFailsATest(t *testing.T) {
	var listed, defined []string
	for _, c := range ruleTests {
		listed = append(listed, strings.Fields(c.rules)...)
	}
	flippable := flippableRules
	for _, r := range numericsRules(t) {
		if !slices.Contains(listed, r.name) {
			t.Errorf("ruleTests has no test for numerics.%s", r.name)
		}
		defined = append(defined, r.name)
		flippable += fmt.Sprintf("var %s = Rule{%[1]q, %s}\n", r.name, r.last)
	}
	if len(listed) > len(defined) {
		t.Errorf("ruleTests lists %d rules, but there are %d", len(listed), len(defined))
	}
	if !*plantTraps {
		t.Skip("runs tests twice for each rule, which takes minutes: use -traps")
	}

	programs := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", programs, "-overlay", writeOverlay(t, rulesFile, flippable))
	build.Dir = root
	for _, c := range ruleTests {
		build.Args = append(build.Args, "./"+c.dir)
	}
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the tests: %v\n%s", err, out)
	}
	for _, c := range ruleTests {
		run := func(env ...string) ([]byte, error) {
			cmd := exec.CommandContext(t.Context(), filepath.Join(programs, filepath.Base(c.dir)+".test"), "-test.failfast", "-test.run", c.run)
			cmd.Dir = filepath.Join(root, c.dir)
			cmd.Env = append(os.Environ(), env...)
			return cmd.CombinedOutput()
		}
		if out, err := run(); err != nil {
			t.Errorf("%s: %s fails although no rule is flipped: %v\n%s", c.dir, c.run, err, out)
			continue
		}
		for rule := range strings.FieldsSeq(c.rules) {
			for _, flip := range []string{"RULE_ENDS_EARLY=" + rule, "RULE_NEVER_ENDS=" + rule} {
				if out, err := run(flip); !strings.Contains(string(out), "--- FAIL: ") {
					t.Errorf("%s: %s does not fail with %s (%v)\n%s", c.dir, c.run, flip, err, out)
				}
			}
		}
	}
}
