"""`manage.py dbshell`, which runs `ferrolite shell`."""

from __future__ import annotations

import os
import sys
from typing import Any

from django.db.backends.base.client import BaseDatabaseClient
from django.db.utils import NotSupportedError

from .._settings import Access, is_url, parse_url


class DatabaseClient(BaseDatabaseClient):
    executable_name = "ferrolite"

    @classmethod
    def settings_to_cmd_args_env(
        cls, settings_dict: dict[str, Any], parameters: list[str]
    ) -> tuple[list[str], dict[str, str] | None]:
        if not is_url(settings_dict["NAME"]):
            raise NotSupportedError("dbshell requires a ferrolite:// URL as the database's NAME")
        given = {name.lower(): settings_dict[name] for name in ("USER", "PASSWORD") if settings_dict.get(name)}
        given |= {name: value for name, value in settings_dict["OPTIONS"].items() if name in Access._fields}
        database, servers, access = parse_url(settings_dict["NAME"], Access(**given))
        arguments = [sys.executable, "-m", "ferrolite", "shell", f"--servers={','.join(servers)}"]
        files = {"ca": access.tls_ca, "cert": access.tls_cert, "key": access.tls_key}
        arguments += [f"--tls-{name}={os.fspath(file)}" for name, file in files.items() if file is not None]
        # Other users can read the arguments of a process.
        secrets = {"USER": access.user, "PASSWORD": access.password, "TOKEN": access.token}
        environment = {f"FERROLITE_{name}": value for name, value in secrets.items() if value is not None}
        return [*arguments, database, *parameters], environment or None
