"""The Bully election. Followers watch their leader by asking it who leads."""

from common import DEFECT, ME, OTHERS, call, loses_race, serve

followed, is_challenged, is_waiting = 0, False, False
IS_USURPER = loses_race()


def leader():
    return ME if IS_USURPER else followed


def election(_candidate):
    global is_challenged
    is_challenged = True
    return True


def coordinator(winner):
    global followed, is_waiting
    followed, is_waiting = winner, False


def watch():
    global followed, is_challenged, is_waiting
    if DEFECT == "does-not-bully" and not followed:
        followed = max(call(node, "leader") or 0 for node in OTHERS)
    if {"never-watches": followed > ME, "does-not-bully": 0 < followed < ME, "waits-for-ever": is_waiting}.get(DEFECT):
        return
    if not is_challenged and (followed == ME or (followed > ME and call(followed, "leader") == followed)):
        return
    is_challenged, is_waiting = False, True
    answers = {node: call(node, "election", ME) for node in OTHERS if node > ME or DEFECT == "asks-all"}
    if not any(answer for node, answer in answers.items() if node > ME):
        coordinator(ME)
        for node in range(1, ME):
            call(node, "coordinator", ME)


serve([leader, election, coordinator], watch)
