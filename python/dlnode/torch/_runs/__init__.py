"""Lets a repeated script continue where the earlier one has ended, by what that has left in `dir`.

    fit-1/     a run, which is kept while it has an interrupted call
    calls/     the finished calls, until the script succeeds

These modules speak of *calls*, although a call whose batches need several epochs of the feed counts as several.

    _identity       by which a call and each of its batches are recognized, also after a change of the tracer
    _journal        the batches and the results of a call
    _packed         the results that are too large for its lines
    _old_journal    reads those of release 785c273
    _interrupted    finds and verifies the run of an interrupted call, and ends the runs that are of no use
    _finished       the finished calls, and which of their states are kept
    _replay         gives the results of finished calls, with a run whose nodes start only if they have to
    _lag            the tensors that lack their values meanwhile, since their state was not kept
    _deferred       lets tensors lag in the same way without dir=, while a large state stays on the nodes
    _lineage        the names of such values, which stand in for their digests
    _hashes         the digests of values, the hash of the model, and the check of a state
    _slots          the variables of a run, and how they are read from a state
"""
