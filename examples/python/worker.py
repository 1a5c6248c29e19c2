"""Serves the queue `python`, one attempt at a time. On SIGTERM it finishes that, and exits."""

import collections, http.client, json, os, signal, socket, threading, urllib.error, urllib.request

URL = os.environ.get("PLASMA_URL", "http://127.0.0.1:2379") + "/v1/queues/python/"
HEADERS = {"Authorization": "Bearer " + os.environ["PLASMA_TOKEN"]} if "PLASMA_TOKEN" in os.environ else {}
EFFECTS = {"common-words": lambda text: collections.Counter(text.lower().split()).most_common(3)}
stopping = threading.Event()


def post(path, value=None):
    """Returns the reply, or None if the attempt is over. Waits while the cluster is away, unless it is stopping."""
    body = b"" if value is None else json.dumps(value, allow_nan=False).encode()
    while True:
        try:
            with urllib.request.urlopen(urllib.request.Request(URL + path, body, HEADERS), timeout=8) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code == 410:
                return None
            if error.code < 500 and error.code != 429:
                raise RuntimeError(json.load(error)["detail"]) from None
        except (OSError, http.client.HTTPException):
            pass
        if stopping.wait(0.5):
            return None


def renew(path, reply, done):
    while reply and not done.wait(reply["renewMs"] / 1000):
        reply = post(path + "renew")


def run(attempt):
    path, done = f"attempts/{attempt['id']}/", threading.Event()
    threading.Thread(target=renew, args=(path, attempt, done), daemon=True).start()
    try:
        post(path + "complete", EFFECTS[attempt["effect"]](attempt.get("input")))
    except Exception as error:
        post(path + "fail", {"message": repr(error)})
    done.set()


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
while not stopping.is_set():
    poll = {"worker": f"{socket.gethostname()}:{os.getpid()}", "effects": list(EFFECTS)}
    for attempt in (post("poll", poll) or {}).get("attempts", []):
        run(attempt)
