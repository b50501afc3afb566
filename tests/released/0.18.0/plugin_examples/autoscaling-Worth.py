# file: worth.py
class Worth:
    name = "Worth"

    def __init__(self, least=0.1):
        self.least = least

    def accept_consolidation(self, proposal, nodes):
        return proposal.saving >= self.least * len(proposal.pods)
