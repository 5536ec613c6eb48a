"""Prints 10,000 generated ordinary payments as CSV, for measuring the false alerts of screening.

Usage: ordinary_payments.py tuning|held_out SEED [BANKS_FILE]

Names, streets and towns come from Faker and Mimesis; see screening.in. The first argument chooses the other texts in
ordinary_payments.toml. BANKS_FILE has one name per line, and replaces its banks. Set PYTHONHASHSEED to get the same rows
in every run.
"""

import csv
import random
import re
import sys
import tomllib
from functools import cache
from pathlib import Path

from anyascii import anyascii
from faker import Faker
from mimesis import Finance, Person
from mimesis.locales import Locale

# The locales of each tradition: Faker's, and then those of Mimesis.
TRADITIONS = {
    "English": ("en_GB en_US en_IE", "en-gb"),
    "German, Dutch, Nordic": ("de_DE de_CH nl_NL sv_SE", "de no"),
    "French, Italian": ("fr_FR it_IT", "fr it"),
    "Spanish, Portuguese": ("es_ES es_MX es_CO pt_BR", "es"),
    "Slavic": ("ru_RU uk_UA pl_PL cs_CZ", "ru"),
    "Turkic": ("tr_TR uz_UZ", "kk tr"),
    "Arabic, Persian": ("fr_DZ fr_DZ ar_SA fa_IR", ""),
    "South Asian": ("en_IN en_PK", ""),
    "East Asian": ("zh_CN ja_JP vi_VN id_ID", ""),
    "African": ("en_NG en_KE sw", ""),
}
MARKETS = ["en_GB", "en_US", "de_DE", "de_CH", "fr_FR", "es_ES", "it_IT", "nl_NL", "pt_PT", "pl_PL", "es_MX", "tr_TR"]
LEGAL_FORMS = ["GmbH", "Ltd", "S.A.", "LLC", "AG", "B.V.", "S.L.", "S.r.l.", "Inc.", "Sp. z o.o."]
COLUMNS = ["tradition", "name", "street", "town", "remittance", "description", "reference", "bank", "bank_street", "bank_town"]


@cache
def faker(locale: str) -> Faker:
    return Faker(locale)


@cache
def mimesis(locale: str) -> Person:
    return Person(Locale(locale), seed=random.getrandbits(32))


def person(tradition: str) -> str:
    own, others = map(str.split, TRADITIONS[tradition])
    locale = random.choice(own + others)
    if locale in ("zh_CN", "ja_JP"):
        return str(faker(locale).romanized_name())
    name = faker(locale).name() if locale in own else mimesis(locale).full_name()
    return str(anyascii(name) if tradition in ("Slavic", "Turkic") and random.random() < 0.7 else name)


class Texts:
    """Fills in the model-written texts."""

    def __init__(self, part: str, seed: int) -> None:
        tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
        self.items = {kind: re.split(r"[|\n]", text.strip()) for kind, text in tables[part].items()}
        self.finance = Finance(seed=seed)

    def pick(self, kind: str, market: Faker) -> str:
        values = {
            "n": lambda: str(random.randrange(100, 999_999)),
            "m": market.month_name,
            "w": faker("en_US").word,
            "t": market.city,
            "g": market.first_name,
            "f": market.last_name,
            "s": lambda: self.pick("shops", market),
            "x": lambda: random.randbytes(8).hex(),
            "X": lambda: market.bothify("??##?#???#").upper(),
            "u": market.uuid4,
        }
        return re.sub(r"\{(.)\}", lambda field: str(values[field[1]]()), random.choice(self.items[kind]))

    def company(self, market: Faker) -> str:
        first = random.choice([self.pick("brands", market), market.last_name()])
        built = f"{first} {self.pick('trades', market)} {random.choice(LEGAL_FORMS)}"
        return str(random.choice([built, built, market.company(), self.finance.company(), self.pick("shops", market)]))


def address(market: Faker) -> list[str]:
    return [" ".join(market.street_address().split()), market.city()]


def main() -> None:
    part, seed = sys.argv[1], int(sys.argv[2])
    random.seed(seed)
    Faker.seed(seed)
    texts, output = Texts(part, seed), csv.writer(sys.stdout)
    if len(sys.argv) > 3:
        texts.items["banks"] = Path(sys.argv[3]).read_text(encoding="utf-8").splitlines()
    output.writerow(COLUMNS)
    for _ in range(10_000):
        market = faker(random.choice(MARKETS))
        tradition = "Companies" if random.random() < 0.3 else random.choice(list(TRADITIONS))
        name = texts.company(market) if tradition == "Companies" else person(tradition)
        free_texts = [texts.pick(kind, market) for kind in ("purposes", "descriptions", "references", "banks")]
        output.writerow([tradition, name, *address(market), *free_texts, *address(market)])


if __name__ == "__main__":
    main()
