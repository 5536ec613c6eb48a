<?xml version="1.0" encoding="UTF-8"?>
<!-- A customer's file in pain.001.001.12: salaries and one supplier. -->
<Document xmlns="urn:iso:std:iso:20022:tech:xsd:pain.001.001.12" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
  <CstmrCdtTrfInitn>
    <GrpHdr>
      <MsgId>STEPPE-2026-11-12</MsgId>
      <CreDtTm>2026-11-20T17:45:00</CreDtTm>
      <NbOfTxs>3</NbOfTxs>
      <CtrlSum>4550.755</CtrlSum>
      <InitgPty>
        <Nm>Steppe &amp; Söhne</Nm>
        <Id><OrgId><AnyBIC>STEPKZKA</AnyBIC></OrgId></Id>
      </InitgPty>
    </GrpHdr>
    <PmtInf>
      <PmtInfId>SALARIES</PmtInfId>
      <PmtMtd>TRF</PmtMtd>
      <BtchBookg>true</BtchBookg>
      <NbOfTxs>2</NbOfTxs>
      <CtrlSum>4500.75</CtrlSum>
      <PmtTpInf><SvcLvl><Cd>SEPA</Cd></SvcLvl><CtgyPurp><Cd>SALA</Cd></CtgyPurp></PmtTpInf>
      <ReqdExctnDt><Dt>2026-11-25</Dt></ReqdExctnDt>
      <Dbtr><Nm>Steppe &amp; Söhne</Nm></Dbtr>
      <DbtrAcct><Id><IBAN>KZ869980000000000001</IBAN></Id><Ccy>EUR</Ccy></DbtrAcct>
      <DbtrAgt><FinInstnId><BICFI>TULPKZKA</BICFI></FinInstnId></DbtrAgt>
      <ChrgBr>SLEV</ChrgBr>
      <CdtTrfTxInf>
        <PmtId><InstrId>S-1</InstrId><EndToEndId>SAL-11-0001</EndToEndId><UETR>8a562c67-ca16-48ba-b074-65581be6f001</UETR></PmtId>
        <Amt><InstdAmt Ccy="EUR">2500.75</InstdAmt></Amt>
        <Cdtr><Nm>Aigerim Sadykova</Nm></Cdtr>
        <CdtrAcct><Id><IBAN>KZ599980000000000002</IBAN></Id></CdtrAcct>
        <RmtInf><Ustrd>Salary November</Ustrd><Ustrd>thank you</Ustrd></RmtInf>
      </CdtTrfTxInf>
      <CdtTrfTxInf>
        <PmtId><EndToEndId>SAL-11-0002</EndToEndId></PmtId>
        <Amt><InstdAmt Ccy="EUR">2000</InstdAmt></Amt>
        <CdtrAgt><FinInstnId><BICFI>DEUTDEFF</BICFI></FinInstnId></CdtrAgt>
        <Cdtr><Nm><![CDATA[Jörg & Partner]]></Nm></Cdtr>
        <CdtrAcct><Id><IBAN>DE73370400440000000007</IBAN></Id></CdtrAcct>
        <Purp><Cd>BONU</Cd></Purp>
        <RmtInf><Strd><CdtrRefInf><Ref>RF18539007547034</Ref></CdtrRefInf></Strd></RmtInf>
      </CdtTrfTxInf>
    </PmtInf>
    <PmtInf>
      <PmtInfId>SUPPLIER</PmtInfId>
      <PmtMtd>TRF</PmtMtd>
      <ReqdExctnDt><DtTm>2026-11-26T09:30:00+05:00</DtTm></ReqdExctnDt>
      <Dbtr><Nm>Steppe &amp; Söhne</Nm></Dbtr>
      <DbtrAcct><Id><IBAN>KZ869980000000000001</IBAN></Id></DbtrAcct>
      <DbtrAgt><FinInstnId><ClrSysMmbId><MmbId>998</MmbId></ClrSysMmbId></FinInstnId></DbtrAgt>
      <CdtTrfTxInf>
        <PmtId><EndToEndId>INV-77</EndToEndId></PmtId>
        <Amt><InstdAmt Ccy="KWD">50.005</InstdAmt></Amt>
        <Cdtr><Nm>Gulf Parts</Nm></Cdtr>
        <CdtrAcct><Id><Othr><Id>0007-123</Id><SchmeNm><Cd>BBAN</Cd></SchmeNm></Othr></Id></CdtrAcct>
      </CdtTrfTxInf>
    </PmtInf>
    <SplmtryData><Envlp><x:GrpHdr xmlns:x="urn:other"><x:MsgId>NOT-THE-MESSAGE</x:MsgId><CdtTrfTxInf xmlns="urn:other"><Amt/></CdtTrfTxInf></x:GrpHdr></Envlp></SplmtryData>
  </CstmrCdtTrfInitn>
</Document>
