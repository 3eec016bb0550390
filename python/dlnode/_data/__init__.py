"""Brings batches of NumPy arrays to the nodes. It imports no framework.

    _samples                  the batches of a tensor program as the arrays of its job
    _store                    data that is written once, as .npy files
    _feeder, _blocks          data that is read while the nodes train; its files
    _encoding                 the bytes of a batch in those files
    _further                  the programs that its batches of other shapes bring
    _log                      a hash of each, by which a resumed run recognizes them
    _results                  what the nodes report for those batches
    _waits                    its waits for disk space and for a source
    _pace                     whether the nodes wait for it
"""
