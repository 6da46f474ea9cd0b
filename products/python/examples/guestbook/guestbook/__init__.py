"""A guestbook in three processes, each with a node, that keeps serving when any one of them is killed.

Run these in the directory above, in any order, and open http://127.0.0.1:8001/:

    NODE=1 gunicorn --threads 4 --bind 127.0.0.1:8001 guestbook.wsgi
    NODE=2 gunicorn --threads 4 --bind 127.0.0.1:8002 guestbook.wsgi
    NODE=3 gunicorn --threads 4 --bind 127.0.0.1:8003 guestbook.wsgi

PEERS lists the addresses of the nodes, and DATA names the directory for their files.
"""
