## Uploading

files = Төлем файлдары
files-upload = Файлды жүктеу
files-file = Файл
files-file-hint = ISO 20022 pain.001 немесе CSV, 8 МиБ-қа дейін. Төлем алдында жоспарды көресіз.
files-later = Мерзімі келмеген төлемдер
files-later-refuse = Қабылдамау
files-later-wait = Әзірге өткізіп жіберу
files-later-schedule = Төлем күніне жоспарлау
files-later-book = Қазір төлеу
files-check = Файлды тексеру
files-encoding = Кодтау
files-encoding-mapped = Шоттарды сәйкестендірудегідей
files-sample = Демо-банкке арналған үлгіні жүктеп алу
files-retry-is-safe = Сол файлды қайта жүктеу қауіпсіз: ештеңе екі рет төленбейді.

## The plan

files-plan = Төлем файлының жоспары
files-summary = Қорытынды
files-plan-hint = Әзірге ештеңе төленген жоқ. Қаражат пен рұқсаттар төлеу кезінде қайта тексеріледі.
files-nothing-to-pay = Бұл файлда төлейтін ештеңе жоқ.
files-pay = Файлды төлеу
files-total = Төленетін жалпы сома
files-back = Төлем файлдарына оралу
files-suspected = Ықтимал қайталанулар
files-suspected-hint = Бұлар бұрынғы төлемдерге ұқсайды. Белгілемесеңіз, олар қабылданбайды.
files-confirm = { $line }-жолды бәрібір төлеу
files-confirm-all = Барлық ықтимал қайталануларды, соның ішінде көрсетілмегендерін төлеу
files-refused = Қабылданбаған төлемдер
files-payments = Төлемдер
files-shown = { $shown } / { $total }
files-planned-paid = Төленеді
files-planned-scheduled = Жоспарланады
files-planned-refused = Қабылданбайды

## Payments

files-line = Жол
files-reference = Референс
files-parties = Төлеуші мен алушы
files-amount = Сома
files-outcome = Нәтиже
files-outcome-paid = Төленді
files-outcome-already_paid = Бұрын төленген
files-outcome-scheduled = Жоспарланды
files-outcome-already_scheduled = Бұрын жоспарланған
files-outcome-not_due = Мерзімі келмеген
files-outcome-refused = Қабылданбады
files-outcome-waiting = Мақұлдауды күтуде
files-outcome-unknown = Белгісіз

## Receipts

files-receipts = Түбіртектер
files-receipt = Төлем файлының түбіртегі
files-empty = Әзірге түбіртектер жоқ.
files-empty-hint = Әр жүктеуден кейін әр төлемнің нәтижесі жазылған түбіртек қалады.
files-started = Жүктелген уақыты
files-uploader = Жүктеген
files-format = Пішім
files-status-running = Орындалуда
files-status-failed = Сәтсіз
files-status-interrupted = Үзілді
files-explain-running = Файл төленуде. Нәтижені көру үшін бетті жаңартыңыз.
files-explain-complete = Файл өңделді. Оны қайта жүктесеңіз, ештеңе екі рет төленбейді.
files-explain-failed = Жүктеу сәтсіз аяқталды, ештеңе төленген жоқ.
files-explain-interrupted = Жүктеу үзілді. Қалғанын төлеу үшін сол файлды қайта жүктеңіз.
files-show-refused = Тек қабылданбағандарын көрсету
files-show-all = Барлық төлемдерді көрсету
files-partly-hidden = Тек аударымдарын көруге рұқсатыңыз бар төлемдер көрсетілген.

## The mapping

files-mapping = Шоттарды сәйкестендіру
files-mapping-hint = Сәйкестендіру қай шот нөмірлері банктің өзінікі екенін және басқа банктерге төлемдер қай шоттар арқылы өтетінін анықтайды.
files-mapping-create = Сәйкестендіруді қосу
files-mapping-text = Сәйкестендіру файлы (TOML)
files-mapping-save = Сәйкестендіруді сақтау
files-mapping-saved = Сәйкестендіру сақталды. Ол келесі жүктеуге қолданылады.

## Failures

problem-API-0040 = Файл жарамсыз. Ештеңе орындалған жоқ.
problem-API-0041 = Шоттарды сәйкестендіру әлі сақталмаған.
problem-API-0042 = Жүктеу үзілді, кейбір төлемдер орындалған болуы мүмкін.
problem-API-0043 = Толық үзінді көшірме жасау мүмкін емес.
problem-API-0044 = Үзінді көшірме тым үлкен. Қысқарақ кезеңді таңдаңыз.

## ISO 20022 reason codes

files-reason-AC01 = Шот нөмірі қате.
files-reason-AC02 = Төлеушінің шоты жарамсыз.
files-reason-AC03 = Алушының шоты жарамсыз.
files-reason-AC04 = Төлеушінің шоты жабық.
files-reason-AC07 = Алушының шоты жабық.
files-reason-AC10 = Төлеушінің шоты басқа валютада.
files-reason-AC11 = Алушының шоты басқа валютада.
files-reason-AG03 = Төлемнің бұл түріне қолдау көрсетілмейді.
files-reason-AM01 = Сома нөлге тең.
files-reason-AM02 = Бұл сомаға рұқсат жоқ.
files-reason-AM03 = Валюта сәйкестендіруде жоқ.
files-reason-AM04 = Қаражат жеткіліксіз.
files-reason-AM05 = Қайталанған төлем.
files-reason-AM10 = Бақылау сомасы қате.
files-reason-AM12 = Сома жарамсыз.
files-reason-AM18 = Төлемдер саны қате.
files-reason-DT01 = Күн жарамсыз немесе әлі келмеген.
files-reason-FF01 = Пішім жарамсыз.
files-reason-RC03 = Төлеушінің банкі жарамсыз.
files-reason-RC04 = Алушының банкі жарамсыз немесе қолжетімсіз.
files-refused-by-line = Түбіртек файл мәтінін сақтамайды. Қабылданбаған төлемді табу үшін файлдағы жолын қараңыз немесе файлды қайта тексеріңіз.
