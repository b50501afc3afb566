"""PodGroups for the gangs of a trace, and the record of how gangs started."""

TABLES = ("groups",)
