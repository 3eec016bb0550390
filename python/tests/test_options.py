"""The arguments that say where a model trains. These tests need no Keras."""

import pytest
from dlnode._run._options import Options


def test_one_machine_drops_the_link_of_a_cluster():
    cluster = Options(machines=8, link="10Gbit")
    assert cluster.updated(machines=1) == Options()
    assert cluster.updated(machines=2).link == "10Gbit"
    with pytest.raises(ValueError, match="link needs machines"):
        cluster.updated(machines=1, link="1Gbit")


# The texts of both tests are those of TestLinksAreReadAsPeopleWriteThem, in internal/draft.
def test_a_link_is_accepted_as_people_write_it():
    texts = "100mbit,100 Mbit/s,100Mbps,100M,100 Mb/s,0.1G,12.5MB/s,100 megabits,2.5GbE,2.5gbps,2500MBit,2.5 gigabit"
    for link in *texts.split(","), "1Mbit", "1000Gbit":
        assert Options(machines=2, link=link).link == link


@pytest.mark.parametrize("link", [*",100,fast,1GB,0G,-1G,1.2.3M,2000G,56kbit".split(","), 1e9])
def test_an_invalid_link_is_a_value_error(link):
    with pytest.raises(ValueError, match=r"^link=.* is not allowed \(want a speed"):
        Options(machines=2, link=link)
